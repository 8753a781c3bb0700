//! Proposals, ballots and the other signed statements. Either the caller signs, with a key of the gateway's organisation, or the gateway does.

use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use synod_client::governance::{Signer, Which, check_proposal, finish, statement};
use synod_crypto::Algorithm;
use synod_crypto::statement::{SignedStatement, Unsigned};
use synod_describe::completion::complete;
use synod_describe::pasted_keys::{check_actions, check_rule, redact};
use synod_governance::bounded::{Blob, List, Note, TextBlob};
use synod_governance::limits::CHAIN_CERTIFICATES_MAX;
use synod_governance::protocol::Feature;
use synod_governance::statement::{Body, pinned_nonce, pinned_seqno, proposal_digest};
use synod_governance::view::{ProposalView, RequestResult};
use synod_governance::{
    Action, BallotBody, Constitution, ProposalBody, Request, RuleBody, RuleRemovalBody, WithdrawalBody,
};
use synod_types::{Encode as _, Seqno, TxId};

use super::governance::Choice;
use super::route::{Json, NoParameters, Route, routes};
use super::values::{Base64, Digest, Object, RequestId, TransactionId, Write, with_id};
use super::{ApiError, ApiPart, Context, parse};

pub(super) fn routes() -> Vec<Route> {
    let mut routes = routes! { Some(ApiPart::Governance);
        POST "/v1/dry-run" => dry_run, "The changes that a proposal would make now. Writes nothing.";
        POST "/v1/statements/prepare" => prepare_statement, "Returns the bytes that the caller must sign. Writes nothing.";
        POST "/v1/statements/submit" => submit_statement, "Submits a prepared statement with the caller's signature.";
    };
    routes.extend(routes! { Some(ApiPart::Signing);
        POST "/v1/proposals" => propose, "Submits a proposal, signed with the gateway's key.";
        POST "/v1/ballots" => vote, "Casts a ballot, signed with the gateway's key.";
    });
    routes
}

/// Changes to the constitution, which members accept or reject together.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewProposal {
    /// As in a proposal file, with IDs for actors and PEM for certificates.
    #[schemars(length(min = 1), example = [serde_json::json!({"action": "set_proposal_expiry", "seconds": 604_800})])]
    actions: Vec<Object>,
    #[serde(default)]
    note: String,
    /// By default, the constitution decides.
    #[schemars(range(max = u64::MAX))]
    expires: Option<u64>,
}

/// A vote on a proposal.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewBallot {
    #[schemars(range(max = u64::MAX))]
    proposal: u64,
    choice: Choice,
    /// The digest of the proposal that the voter has read. The request fails if it has another one.
    digest: Option<Digest>,
}

/// The signer, and exactly one of the other fields.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NewStatement {
    /// The signer's certificate and its issuers, in PEM. They must be of the gateway's actor.
    certificates: String,
    proposal: Option<NewProposal>,
    ballot: Option<NewBallot>,
    /// The ID of a proposal to withdraw.
    #[schemars(range(max = u64::MAX))]
    withdrawal: Option<u64>,
    /// A standing rule to set, as in a file for `synod rule set`, with IDs for actors.
    rule: Option<Object>,
    /// The digest of a standing rule to remove.
    rule_removal: Option<Digest>,
}

/// A statement without its signature.
#[derive(Serialize, JsonSchema)]
struct PreparedStatement {
    /// A COSE_Sign1 message with an empty signature.
    statement: Base64,
    /// Its Sig_structure (RFC 9052, section 4.4).
    to_be_signed: Base64,
    /// `ES256`, `ES384` or `EdDSA`.
    algorithm: &'static str,
}

/// A prepared statement and its signature.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct SignedByCaller {
    statement: Base64,
    /// For ECDSA in DER, or r followed by s.
    signature: Base64,
}

/// A statement that is committed.
#[derive(Serialize, JsonSchema)]
struct Submitted {
    txid: TransactionId,
    /// The proposal that it concerns.
    proposal: Option<u64>,
    /// The status of that proposal now, such as `Open` or `Accepted`.
    status: Option<String>,
}

/// The differences to the constitution in force.
#[derive(Serialize, Deserialize, JsonSchema)]
struct ChangeList {
    changes: Vec<Change>,
}

/// One difference.
#[derive(Serialize, Deserialize, JsonSchema)]
struct Change {
    what: String,
    before: Option<String>,
    after: Option<String>,
}

async fn dry_run(cx: Context<'_>, _: NoParameters, Json(new): Json<NewProposal>) -> Result<ChangeList, ApiError> {
    parse(&cx.governance().dry_run(&checked_proposal(cx, new, &own_signer(cx).await?).await?.actions).await?.body)
}

/// Each attempt has another signature, so nodes refuse a repetition. The caller then gets the first proposal, whose nonce has the same
/// end. If the settings have changed in between, the repetition has other actions, and the refusal stands.
async fn propose(cx: Context<'_>, write: Write, Json(new): Json<NewProposal>) -> Result<Submitted, ApiError> {
    let signer = own_signer(cx).await?;
    let mut body = checked_proposal(cx, new, &signer).await?;
    if let Some(id) = &write.request_id {
        body.nonce = nonce_of_request(id, &signer, signer.read_at);
    }
    let request = Request::Propose(signer.sign(&body, &cx.state.client.identity())?);
    match (submit(cx, request, write.request_id.clone()).await, &write.request_id) {
        (Err(error), Some(id)) if ["ProposalKnown", "RequestIdReused"].contains(&error.code()) => {
            let view = find_first_attempt(cx, id, &signer, body).await?.ok_or(error)?;
            Submitted::earlier(view.summary.submitted.txid.as_deref(), &view)
        }
        (result, _) => result,
    }
}

/// The nonce of the proposal with the request ID `id`, in an attempt that has read the constitution at `read_at`.
fn nonce_of_request(id: &RequestId, signer: &Signer, read_at: Option<Seqno>) -> Blob<16> {
    let derived = id.derive("proposal");
    if Feature::PinnedSettings.is_in(signer.constitution.protocol_number()) {
        pinned_nonce(read_at, derived[..6].try_into().expect("six bytes"))
    } else {
        Blob::new(derived[..16].to_vec()).expect("sixteen bytes")
    }
}

/// The proposal that an earlier attempt with `id` has submitted. It equals `body`, except for the transaction in its nonce.
async fn find_first_attempt(
    cx: Context<'_>,
    id: &RequestId,
    signer: &Signer,
    mut body: ProposalBody,
) -> Result<Option<ProposalView>, ApiError> {
    let proposer = signer.actor.to_hex();
    // No attempt runs before the transaction in its ID, so older proposals need no look. The expiry in the caller's header gives no
    // such bound, because each attempt may have a later one.
    let earliest = id.parse().expiry.map_or(Seqno(0), |expiry| expiry.after);
    let mut after = 0;
    loop {
        let page = cx.governance().proposals(Which::All, after).await?.view;
        for summary in page.proposals.iter().filter(|summary| summary.proposer == proposer) {
            let submitted = summary.submitted.txid.as_deref().and_then(|txid| txid.parse::<TxId>().ok());
            if submitted.is_some_and(|txid| txid.seqno <= earliest) {
                continue;
            }
            let view = cx.governance().proposal(summary.id).await?.view;
            let read_at = Blob::<16>::from_hex(&view.nonce).and_then(|nonce| pinned_seqno(&nonce));
            body.nonce = nonce_of_request(id, signer, read_at);
            if proposal_digest(&signer.network, &body).to_hex() == summary.digest {
                return Ok(Some(view));
            }
        }
        match page.next {
            Some(next) if next > after => after = next,
            _ => return Ok(None),
        }
    }
}

/// Each attempt has another signature, so nodes refuse a repetition. The caller then gets the recorded ballot, if that still stands.
async fn vote(cx: Context<'_>, write: Write, Json(new): Json<NewBallot>) -> Result<Submitted, ApiError> {
    let signer = own_signer(cx).await?;
    let has_id = write.request_id.is_some();
    let cast = async {
        let body = ballot(cx, &new, &signer).await?;
        submit(cx, Request::Vote(signer.sign(&body, &cx.state.client.identity())?), write.request_id).await
    };
    match cast.await {
        Err(error) if has_id && ["AlreadyVoted", "ProposalClosed", "RequestIdReused"].contains(&error.code()) => {
            let view = cx.governance().proposal(new.proposal).await?.view;
            let choice = choice(&new, &view)?;
            let own = view.ballots.iter().find(|ballot| ballot.member == signer.actor.to_hex());
            let same = own.filter(|ballot| ballot.choice == choice && ballot.source == "signed").ok_or(error)?;
            Submitted::earlier(same.txid.as_deref(), &view)
        }
        result => result,
    }
}

async fn prepare_statement(
    cx: Context<'_>,
    _: NoParameters,
    Json(new): Json<NewStatement>,
) -> Result<PreparedStatement, ApiError> {
    let own = own_signer(cx).await?;
    let signer = signer_with(&new.certificates, own)?;
    let unsigned = match (new.proposal, new.ballot, new.withdrawal, new.rule, new.rule_removal) {
        (Some(new), None, None, None, None) => signer.unsigned(&checked_proposal(cx, new, &signer).await?)?,
        (None, Some(new), None, None, None) => signer.unsigned(&ballot(cx, &new, &signer).await?)?,
        (None, None, Some(id), None, None) => {
            let body =
                check_proposal(&open_proposal(cx, id).await?, &signer.network).map_err(ApiError::invalid_response)?;
            signer.unsigned(&WithdrawalBody { proposal: id, digest: proposal_digest(&signer.network, &body) })?
        }
        (None, None, None, Some(rule), None) => {
            let rule = serde_json::from_value(rule.into())
                .map_err(|error| refused(format!("the rule is invalid: {error}")))?;
            check_rule(&cx.state.published_ids, cx.governance(), &rule).await?;
            signer.unsigned(&RuleBody { rule, counter: next_rule_counter(cx).await? })?
        }
        (None, None, None, None, Some(rule)) => {
            let rule = synod_types::Digest::from_hex(&rule.0.to_lowercase())
                .ok_or_else(|| refused("the digest is invalid"))?;
            signer.unsigned(&RuleRemovalBody { rule, counter: next_rule_counter(cx).await? })?
        }
        _ => return Err(refused("set exactly one of proposal, ballot, withdrawal, rule and rule_removal")),
    };
    let algorithm = match unsigned.algorithm {
        Algorithm::Es256 => "ES256",
        Algorithm::Es384 => "ES384",
        Algorithm::EdDsa => "EdDSA",
    };
    Ok(PreparedStatement {
        statement: Base64(unsigned.assemble(&[])),
        to_be_signed: Base64(unsigned.to_be_signed()),
        algorithm,
    })
}

async fn submit_statement(
    cx: Context<'_>,
    write: Write,
    Json(signed): Json<SignedByCaller>,
) -> Result<Submitted, ApiError> {
    let unknown = || refused("the statement is not one that prepare has returned");
    let unsigned: Unsigned =
        SignedStatement::read(&signed.statement.0, CHAIN_CERTIFICATES_MAX).map_err(|_| unknown())?.unsigned;
    let request = match &*unsigned.content_type {
        ProposalBody::CONTENT_TYPE => Request::Propose,
        BallotBody::CONTENT_TYPE => Request::Vote,
        WithdrawalBody::CONTENT_TYPE => Request::Withdraw,
        RuleBody::CONTENT_TYPE => Request::SetStandingRule,
        RuleRemovalBody::CONTENT_TYPE => Request::RemoveStandingRule,
        _ => return Err(unknown()),
    };
    let hint = "sign the bytes of to_be_signed with the key of the first certificate";
    let bytes =
        finish(&unsigned, &signed.signature.0).map_err(|error| ApiError::new(422, "SignatureNotValid", error, hint))?;
    submit(cx, request(statement(bytes)?), write.request_id).await
}

async fn submit(cx: Context<'_>, request: Request, id: Option<RequestId>) -> Result<Submitted, ApiError> {
    let request = with_id(synod_client::Request::post("/gov/requests", request.to_bytes()), id);
    let response = ApiError::check(cx.expiring(cx.governance().client()).send(request).await?)?;
    Submitted::new(response.txid, parse(&response.body)?)
}

impl Submitted {
    fn new(txid: Option<TxId>, result: RequestResult) -> Result<Self, ApiError> {
        Ok(Self { txid: TransactionId::of(txid)?, proposal: result.proposal, status: result.status })
    }

    /// The response to the repetition of a statement about this proposal.
    fn earlier(txid: Option<&str>, view: &ProposalView) -> Result<Self, ApiError> {
        let txid = TransactionId::of(txid.and_then(|txid| txid.parse().ok()))?;
        Ok(Self { txid, proposal: Some(view.summary.id), status: Some(view.summary.status.clone()) })
    }
}

async fn own_signer(cx: Context<'_>) -> Result<Signer, ApiError> {
    Ok(Signer::new(&cx.governance().constitution().await?.view, cx.state.client.identity().certificates())?)
}

/// The signer with the certificates in `pem`. Nodes take a statement only from the actor that has signed it.
fn signer_with(pem: &str, own: Signer) -> Result<Signer, ApiError> {
    if pem.contains("PRIVATE KEY") {
        return Err(refused("the certificates include a private key, which must stay with the caller"));
    }
    let chain =
        CertificateDer::pem_slice_iter(pem.trim_start_matches('\u{feff}').as_bytes()).take(CHAIN_CERTIFICATES_MAX);
    let signer = chain
        .collect::<Result<Vec<_>, _>>()
        .ok()
        .and_then(|chain| Signer::under(own.network, own.constitution, &chain).ok());
    let signer = signer.ok_or_else(|| refused("the certificates are not X.509 in PEM"))?;
    if signer.actor != own.actor {
        let hint =
            "use a gateway of your own organisation, and send the leaf certificate first, followed by its issuers";
        return Err(ApiError::new(403, "SignerIsNotCaller", "the certificates are not of the gateway's actor", hint));
    }
    Ok(Signer { read_at: own.read_at, ..signer })
}

/// The proposal, unless it may have a private key in place of an actor or an account.
async fn checked_proposal(cx: Context<'_>, new: NewProposal, signer: &Signer) -> Result<ProposalBody, ApiError> {
    let body = proposal(new, signer)?;
    check_actions(&cx.state.published_ids, cx.governance(), &body.actions).await?;
    Ok(body)
}

fn proposal(new: NewProposal, signer: &Signer) -> Result<ProposalBody, ApiError> {
    let mut actions = Vec::new();
    for (place, fields) in new.actions.into_iter().enumerate() {
        let action = action(&fields.into(), &actions, &signer.constitution);
        actions.push(action.map_err(|reason| refused(format!("action {place}: {reason}")))?);
    }
    Ok(ProposalBody {
        proposer: signer.actor,
        nonce: signer.nonce(),
        actions: List::new(actions).map_err(|error| refused(format!("too many actions: {error}")))?,
        expires: new.expires,
        note: Note::new(new.note).map_err(|error| refused(format!("the note is invalid: {error}")))?,
    })
}

/// The action in the form that the network's protocol has for it, with its omitted keys. It follows the `earlier` ones.
fn action(written: &Value, earlier: &[Action], constitution: &Constitution) -> Result<Action, String> {
    let protocol = constitution.protocol_number();
    let mut action = Action::deserialize(written).map_err(|error| error.to_string())?;
    complete(&mut action, written, earlier, constitution)?;
    let Action::SetAdapter(adapter) = &mut action else { return Ok(action.for_protocol(protocol)) };
    let in_force = constitution.adapters.iter().find(|old| old.name == adapter.name);
    // Only a new adapter gets defaults. In an existing one, a missing key has a meaning, which must stay.
    let settings = match (adapter.name.as_str(), in_force) {
        (synod_evm::NAME, Some(old)) => Some(synod_evm::normalize_settings(&old.settings, &adapter.settings)?.settings),
        (synod_evm::NAME, None) => {
            let mut normalized = synod_evm::normalize_settings(&[], &adapter.settings)?;
            normalized.add_defaults(protocol);
            Some(normalized.settings)
        }
        (synod_payloads::NAME, None) => synod_payloads::with_defaults(&adapter.settings, protocol).map(Vec::from),
        (synod_log::NAME, None) => synod_log::with_defaults(&adapter.settings, protocol).map(Vec::from),
        _ => None,
    };
    if let Some(settings) = settings {
        adapter.settings = TextBlob::new(settings).map_err(|error| error.to_string())?;
    }
    Ok(action)
}

async fn ballot(cx: Context<'_>, new: &NewBallot, signer: &Signer) -> Result<BallotBody, ApiError> {
    let view = open_proposal(cx, new.proposal).await?;
    signer.ballot(&view, choice(new, &view)?).map_err(ApiError::invalid_response)
}

/// The choice of a ballot, if it is meant for the proposal in `view`.
fn choice(new: &NewBallot, view: &ProposalView) -> Result<synod_governance::Choice, ApiError> {
    if new.digest.as_ref().is_some_and(|digest| !digest.0.eq_ignore_ascii_case(&view.summary.digest)) {
        return Err(ApiError::new(
            409,
            "OtherProposal",
            "the proposal has another digest",
            "read the proposal again before you vote",
        ));
    }
    Ok(match new.choice {
        Choice::Accept => synod_governance::Choice::Accept,
        Choice::Reject => synod_governance::Choice::Reject,
    })
}

async fn open_proposal(cx: Context<'_>, id: u64) -> Result<ProposalView, ApiError> {
    let view = cx.governance().proposal(id).await?.view;
    if view.decision.is_some() {
        let message = format!("proposal {id} is closed: {}", view.summary.status.to_lowercase());
        return Err(ApiError::new(409, "ProposalClosed", message, format!("see /v1/proposals/{id}")));
    }
    Ok(view)
}

async fn next_rule_counter(cx: Context<'_>) -> Result<u64, ApiError> {
    Ok(cx.governance().rules(None).await?.view.counter.saturating_add(1))
}

fn refused(message: impl std::fmt::Display) -> ApiError {
    ApiError::new(
        422,
        "StatementNotValid",
        redact(&message.to_string()),
        "synod proposal submit --help describes the actions, and synod rule set --help the rules",
    )
}
