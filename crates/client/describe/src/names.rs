//! The names of actors in place of their IDs.

use synod_governance::Constitution;

/// Replaces the ids of actors by their names. An ID stays where it follows a name, as in `"Alpha" (ID)`.
pub fn with_names(text: &str, constitution: &Constitution) -> String {
    let mut text = text.to_owned();
    for (id, name) in constitution.names() {
        let id = id.to_hex();
        let after_name = format!("\" ({id})");
        let parts: Vec<_> = text.split(&after_name).map(|part| part.replace(&id, &format!("{name:?}"))).collect();
        text = parts.join(&after_name);
    }
    text
}
