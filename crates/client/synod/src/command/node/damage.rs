//! What `synod node status` says about damaged files of the nodes' ledgers.

use synod_client::DamagedFile;

/// The warning for one file.
pub fn warning(node: u64, file: &DamagedFile) -> String {
    // The node has chosen the name.
    let name = file.name.escape_debug();
    if file.repaired {
        return format!("warning: node {node} has repaired its damaged file {name}\nhint: check the node's disk");
    }
    format!(
        "warning: the file {name} of node {node} is damaged\n\
         hint: the node fetches the records again; keep the other nodes running, and see its log"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_names_the_node_and_the_file() {
        for (repaired, expected) in [
            (false, "warning: the file a.chunk of node 2 is damaged"),
            (true, "warning: node 2 has repaired its damaged file a.chunk"),
        ] {
            let file = serde_json::from_value(serde_json::json!({ "name": "a.chunk", "repaired": repaired })).unwrap();
            assert_eq!(warning(2, &file).lines().next(), Some(expected));
        }
    }
}
