//! Who sends a request, according to its URL: `[/as/ORGANISATION][/main][/t/TOKEN]`, or `/main/audit`.

use synod_evm::LOGIN_TOKEN_DIGITS;
use synod_evm::development::INSTANCE;
use synod_worker::ActorFacts;

/// An actor of the sandbox.
#[derive(Clone, Debug)]
pub struct Organisation {
    /// Its name in URLs.
    pub name: String,
    /// Its ID and role.
    pub actor: ActorFacts,
}

/// The sender of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub(crate) actor: ActorFacts,
    pub(crate) credential: Credential,
}

/// What a request proves beside its organisation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Credential {
    /// The plain URL. It reads transactions and logs as all unlocked accounts together.
    Unlocked,
    /// The URL of an organisation, without a login. Only calls can name an unlocked account.
    None,
    /// One or more tokens of real logins. They alone count, as on a network.
    Token(String),
    /// The claim to be an auditor.
    Audit,
}

impl Endpoint {
    /// The endpoint of a request to `path`, with the `bearer` token of its headers. The first of `organisations` is the default.
    ///
    /// The error says what is wrong with the path.
    pub(crate) fn of(path: &str, bearer: Option<&str>, organisations: &[Organisation]) -> Result<Self, String> {
        let segments: Vec<_> = path.split('/').filter(|segment| !segment.is_empty()).collect();
        let (organisation, without_login, rest) = match &segments[..] {
            ["as", name, rest @ ..] => (find(name, organisations)?, Credential::None, rest),
            rest => (&organisations[0], Credential::Unlocked, rest),
        };
        let credential = match rest {
            [] | [INSTANCE] => {
                bearer.filter(|text| is_token(text)).map_or(without_login, |text| Credential::Token(text.into()))
            }
            ["t", token] | [INSTANCE, "t", token] => Credential::Token((*token).into()),
            [INSTANCE, "audit"] => Credential::Audit,
            _ => {
                return Err(
                    "the path must be /, /t/TOKEN, /as/ORGANISATION, /as/ORGANISATION/t/TOKEN or /main/audit".into()
                );
            }
        };
        Ok(Self { actor: organisation.actor, credential })
    }
}

fn find<'a>(name: &str, organisations: &'a [Organisation]) -> Result<&'a Organisation, String> {
    let found = organisations.iter().find(|known| known.name == name || known.actor.id.to_hex() == name);
    found.ok_or_else(|| {
        let names: Vec<_> = organisations.iter().map(|known| known.name.as_str()).collect();
        format!("the sandbox has no such organisation; use one of {}", names.join(", "))
    })
}

/// Tokens of another form belong to a proxy.
fn is_token(text: &str) -> bool {
    !text.is_empty()
        && text.len().is_multiple_of(LOGIN_TOKEN_DIGITS)
        && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}
