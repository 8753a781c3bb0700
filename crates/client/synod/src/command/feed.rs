//! `synod feed`.

use synod_client::{ClientError, FeedPage, FeedQuery};
use synod_describe::pasted_keys::looks_like_key;
use tokio::time::sleep;

use crate::cli::FeedArgs;
use crate::failure::Failure;
use crate::output;

/// Prints the change feed.
///
/// # Errors
/// If no node responds, or the cursor is lost.
pub async fn feed(FeedArgs { network, after, only, follow }: FeedArgs, json: bool) -> Result<(), Failure> {
    only.as_deref().map(check_feed_filter).transpose()?;
    let client = network.client()?;
    let mut query = FeedQuery { after: after.map(|cursor| cursor.trim().to_owned()), only, limit: None };
    let mut page = client.changes(&query).await?;
    loop {
        let is_last = !page.more && !follow;
        if is_last || !page.changes.is_empty() || page.governance_abridged {
            print(&page, json)?;
        }
        if is_last || output::is_closed() {
            return Ok(());
        }
        if !page.more {
            sleep(FeedQuery::POLL_INTERVAL).await;
        }
        query.after = Some(page.next);
        page = loop {
            match client.changes(&query).await {
                Err(error @ ClientError::NoNodeAnswered { .. }) if follow => {
                    eprintln!("warning: {error}; trying again")
                }
                result => break result?,
            }
            sleep(FeedQuery::POLL_INTERVAL).await;
        };
    }
}

fn print(page: &FeedPage, json: bool) -> Result<(), Failure> {
    if json {
        return output::json(page);
    }
    for change in &page.changes {
        let kind = change["kind"].as_str().unwrap_or_default().escape_debug();
        output::text(&format!("{} {kind} {}\n", change["position"], change["data"]))?;
    }
    if page.governance_abridged {
        eprintln!("warning: of older governance, this node has only the events proposed and closed");
    }
    eprintln!("cursor: {}", page.next.escape_debug());
    Ok(())
}

/// Refuses a value of `--only` that looks like a private key. Its last part may be an account.
fn check_feed_filter(only: &str) -> Result<(), Failure> {
    if looks_like_key(only) {
        let message = "a part of --only looks like a private key, so it was not sent";
        return Err(Failure::new(message, "an address has 40 hexadecimal digits after 0x"));
    }
    Ok(())
}
