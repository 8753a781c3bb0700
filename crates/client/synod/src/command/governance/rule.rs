//! `synod rule set|list|remove`.

use serde_json::json;
use synod_describe::pasted_keys::{PublishedIds, check_rule};
use synod_describe::proposal as show;
use synod_governance::statement::rule_digest;
use synod_governance::{Request, RuleBody, RuleRemovalBody};
use synod_types::Digest;

use crate::cli::{RuleCommand, RuleListArgs, RuleRemoveArgs, RuleSetArgs};
use crate::failure::Failure;
use crate::output;

use super::file;
use super::session::{Session, txid_of};

/// Registers, lists or removes standing rules.
///
/// # Errors
/// If the rule is refused, or no node responds.
pub async fn rule(command: RuleCommand, json: bool) -> Result<(), Failure> {
    match command {
        RuleCommand::Set(args) => set(args, json).await,
        RuleCommand::List(args) => list(args, json).await,
        RuleCommand::Remove(args) => remove(args, json).await,
    }
}

async fn set(args: RuleSetArgs, json: bool) -> Result<(), Failure> {
    let session = Session::open(&args.network)?;
    let signer = session.signer(None).await?;
    let rule = file::rule(&args.file, &signer.constitution)?;
    check_rule(&PublishedIds::default(), &session.governance, &rule).await?;
    let digest = rule_digest(&rule);
    let body = RuleBody { rule, counter: next_counter(&session).await? };
    let request = Request::SetStandingRule(session.sign(&body, &signer)?);
    done(&session, &request, digest, "set", json).await
}

async fn remove(args: RuleRemoveArgs, json: bool) -> Result<(), Failure> {
    let digest = Digest::from_hex(&args.digest);
    let digest = digest.ok_or_else(|| Failure::new("a digest has 64 hexadecimal digits", "see synod rule list"))?;
    let session = Session::open(&args.network)?;
    let signer = session.signer(None).await?;
    let body = RuleRemovalBody { rule: digest, counter: next_counter(&session).await? };
    let request = Request::RemoveStandingRule(session.sign(&body, &signer)?);
    done(&session, &request, digest, "removed", json).await
}

async fn done(session: &Session, request: &Request, rule: Digest, what: &str, json: bool) -> Result<(), Failure> {
    let txid = txid_of(&session.submit(request).await?)?;
    let facts = json!({"rule": rule.to_hex(), "txid": txid});
    output::json_or_text(json, &facts, || format!("rule {rule} {what} at {txid}\n"))
}

async fn next_counter(session: &Session) -> Result<u64, Failure> {
    Ok(session.governance.rules(None).await?.view.counter.saturating_add(1))
}

async fn list(args: RuleListArgs, json: bool) -> Result<(), Failure> {
    let session = Session::open(&args.network)?;
    let member = super::actor_ids(&session.governance, args.member.as_slice()).await?.pop();
    let answer = session.governance.rules(member).await?;
    if json {
        return output::verbatim(&answer.body);
    }
    let line = |rule: &synod_governance::view::RuleView| {
        format!("{}  {}  {}\n", rule.digest, rule.txid.as_deref().unwrap_or("?"), show::inline(&rule.rule))
    };
    output::text(&answer.view.rules.iter().map(line).collect::<String>())
}
