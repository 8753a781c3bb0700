//! The rules to which a client holds nodes: those in the user's file, or those on which the nodes agree.

use synod_client::attestation::Requirement;
use synod_client::governance::Governance;
use synod_client::{Client, LinkError, Network};
use synod_governance::Constitution;
use synod_governance::document::Document;
use synod_types::Digest;

use crate::cli::TrustArgs;
use crate::command::constitution_text::parse_constitution;
use crate::failure::{Failure, Hint};
use crate::output;

/// The network, and the rules to which a client holds its nodes.
pub(super) struct Trusted {
    pub network: Digest,
    /// The constitution that the user trusts, or else the one on which the nodes agree.
    pub constitution: Constitution,
    /// The constitution that the nodes reported, TOML.
    pub reported: String,
}

impl TrustArgs {
    /// The constitution that the user trusts.
    pub(super) fn constitution(&self) -> Result<Option<Constitution>, Failure> {
        let Some(path) = &self.constitution else { return Ok(None) };
        let text = synod_files::text(path, synod_files::LARGE_FILE_BYTES_MAX)?;
        let refused = |why: String| {
            let hint = "use the output of synod constitution show; synod constitution diff FILE compares it with the \
                founders' file";
            Failure::new(format!("{}: {why}", path.display()), hint)
        };
        let document = Document::parse(&text)
            .map_err(|problems| refused(problems.first().map_or_else(String::new, ToString::to_string)))?;
        if document.constitution().nodes.is_empty() {
            return Err(refused("there is no [[node]]".into()));
        }
        Ok(Some(document.constitution().clone()))
    }

    pub(super) async fn constitution_for(&self, client: &Client) -> Result<Trusted, Failure> {
        let governance = Governance::new(client);
        let (view, constitution) = match self.constitution()? {
            Some(trusted) => (governance.constitution().await?.view, trusted),
            None => {
                let view = governance.agreed_constitution().await?.view;
                let constitution = parse(&view.toml)?;
                (view, constitution)
            }
        };
        let network = Digest::from_hex(&view.network).ok_or("the node sent a malformed network id").hint(VERSIONS)?;
        Ok(Trusted { network, constitution, reported: view.toml })
    }

    /// What nodes must prove to a client of `network`.
    ///
    /// # Errors
    /// If a file is unreadable or malformed, or no node responds.
    pub async fn requirement(&self, network: &Network) -> Result<Requirement, Failure> {
        let client = Client::with_options(network.clone(), output::client_options())?;
        let Trusted { network, constitution, .. } = self.constitution_for(&client).await?;
        let requirement = Requirement { network, constitution, assurance: self.assurance.unwrap_or_default() };
        client.require(requirement.clone());
        let mut answers = client.statuses().await.into_iter().map(|(_, answer)| answer);
        match answers.find(|answer| !matches!(answer, Err(LinkError::Refused { .. }))) {
            Some(_) => Ok(requirement),
            None => Err(format!(
                "no node meets the requirement, with an assurance of at least \"{}\"",
                requirement.assurance
            ))
            .hint("synod verify node shows what each node proves"),
        }
    }
}

/// Reads a constitution that a node sent.
pub(super) fn parse(text: &str) -> Result<Constitution, Failure> {
    parse_constitution(text, VERSIONS)
}

const VERSIONS: &str = "the node and this program have different versions";
