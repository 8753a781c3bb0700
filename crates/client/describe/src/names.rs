//! The names of actors in place of their IDs.

use synod_governance::Constitution;

/// Replaces the ids of actors by their names.
pub fn with_names(text: &str, constitution: &Constitution) -> String {
    let names = constitution.names().into_iter();
    names.fold(text.to_owned(), |text, (id, name)| text.replace(&id.to_hex(), &format!("{name:?}")))
}
