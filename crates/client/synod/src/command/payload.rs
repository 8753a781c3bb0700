//! `synod payload put|get|list|delete`.

use std::fs::File;
use std::io::Read as _;

use serde_json::json;
use synod_client::governance::Governance;
use synod_client::{PAYLOAD_SALT_SIZE, PayloadRecord};
use synod_crypto::random_bytes;
use synod_payloads::PAYLOAD_BYTES_MAX;

use crate::cli::{NetworkArgs, PayloadCommand, PayloadGetArgs, PayloadPutArgs};
use crate::command::governance::actor_ids;
use crate::failure::{Failure, Hint, unreadable};
use crate::output;

/// Stores, reads, lists or deletes payloads.
///
/// # Errors
/// If no node responds, or the request is refused.
pub async fn payload(command: PayloadCommand, json: bool) -> Result<(), Failure> {
    match command {
        PayloadCommand::Put(args) => put(args, json).await,
        PayloadCommand::Get(args) => get(args).await,
        PayloadCommand::List(network) => list(&network, json).await,
        PayloadCommand::Delete(args) => {
            let record = args.network.client()?.delete_payload(args.id).await?;
            if json { output::json(&json!(record)) } else { output::text(&line(&record)) }
        }
    }
}

async fn put(args: PayloadPutArgs, json: bool) -> Result<(), Failure> {
    let mut content = random_bytes::<PAYLOAD_SALT_SIZE>().to_vec();
    let read = File::open(&args.file).and_then(|file| file.take(PAYLOAD_BYTES_MAX as u64).read_to_end(&mut content));
    if read.map_err(unreadable(&args.file))? > PAYLOAD_BYTES_MAX - PAYLOAD_SALT_SIZE {
        let message = format!("{} has more than {} bytes", args.file.display(), PAYLOAD_BYTES_MAX - PAYLOAD_SALT_SIZE);
        return Err(Failure::new(message, "split it"));
    }
    let client = args.network.client()?;
    let holders = actor_ids(&Governance::new(&client), &args.holder).await?;
    let (record, txid) = client.create_payload(&holders, &content).await?;
    if let Err(error) = client.write_payload(record.id, &holders, content.into()).await {
        // The next attempt has another salt, so this record would only use the quota.
        if client.delete_payload(record.id).await.is_err() {
            eprintln!("warning: an incomplete payload is left; remove it with synod payload delete {}", record.id);
        }
        return Err(error.into());
    }
    if !json {
        return output::text(&format!("{}\n", record.id));
    }
    let mut record = json!(record);
    record["txid"] = json!(txid.map(|txid| txid.to_string()));
    output::json(&record)
}

async fn get(PayloadGetArgs { payload, raw }: PayloadGetArgs) -> Result<(), Failure> {
    let content = payload.network.client()?.read_payload(payload.id).await?;
    let file = content.get(if raw { 0 } else { PAYLOAD_SALT_SIZE }..).ok_or("another program has stored this payload");
    output::bytes(file.hint("add --raw")?)
}

async fn list(network: &NetworkArgs, json: bool) -> Result<(), Failure> {
    let (client, mut all) = (network.client()?, Vec::<PayloadRecord>::new());
    loop {
        let page = client.payloads_after(all.last().map_or(0, |last| last.id)).await?;
        if page.is_empty() {
            break;
        }
        all.extend(page);
    }
    if json { output::json(&json!({"payloads": all})) } else { output::text(&all.iter().map(line).collect::<String>()) }
}

fn line(PayloadRecord { id, digest, size, deleted_by, .. }: &PayloadRecord) -> String {
    let state = if deleted_by.is_some() { "deleted".into() } else { format!("{size} bytes") };
    format!("{id}  {digest}  {state}\n")
}
