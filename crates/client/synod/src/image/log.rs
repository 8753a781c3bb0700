//! `synod image log`.

use serde::de::IgnoredAny;
use synod_daemon::setup::path;

use crate::cli::ImageLogArgs;
use crate::failure::Failure;
use crate::output;
use crate::waiting_node::WaitingNode;

/// Prints the end of a node's log, after setting its level if asked to.
///
/// # Errors
/// If the node is unreachable, or belongs to another directory.
pub async fn log(args: &ImageLogArgs, json: bool) -> Result<(), Failure> {
    let node = WaitingNode::connect_even_if_running(&args.vm, &args.dir).await?;
    if let Some(level) = &args.level {
        node.post::<IgnoredAny>(path::LOG, level.clone()).await?;
    }
    // The text comes from the node, and must not control the terminal.
    let text = String::from_utf8_lossy(&node.get(path::LOG).await?).replace(|c: char| c.is_control() && c != '\n', " ");
    output::json_or_text(json, &serde_json::json!({"lines": Vec::from_iter(text.lines())}), || text.clone())
}
