//! What `synod node status` says about the co-signers.

use std::collections::BTreeMap;

use synod_client::CosignerDigests;

/// The digests that these nodes report. If they differ, each pair names its nodes.
pub fn text<'a>(reports: impl Iterator<Item = (u64, &'a CosignerDigests)>) -> String {
    let mut reporters = BTreeMap::<String, Vec<String>>::new();
    for (node, CosignerDigests { first, current, .. }) in reports {
        let lines = format!("first co-signers    {first}\ncurrent co-signers  {current}\n");
        reporters.entry(lines).or_default().push(node.to_string());
    }
    let mut text = String::new();
    for (lines, nodes) in &reporters {
        if reporters.len() > 1 {
            text += &format!("according to node {}:\n", nodes.join(", "));
        }
        text += lines;
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digests(current: &str) -> CosignerDigests {
        serde_json::from_value(serde_json::json!({ "first": "aa", "current": current })).unwrap()
    }

    #[test]
    fn nodes_are_named_only_if_they_differ() {
        let old = digests("aa");
        let new = digests("bb");
        assert_eq!(text([(1, &new), (3, &new)].into_iter()), "first co-signers    aa\ncurrent co-signers  bb\n");
        assert_eq!(
            text([(1, &new), (2, &old), (3, &new)].into_iter()),
            "according to node 2:\nfirst co-signers    aa\ncurrent co-signers  aa\n\
             according to node 1, 3:\nfirst co-signers    aa\ncurrent co-signers  bb\n"
        );
    }
}
