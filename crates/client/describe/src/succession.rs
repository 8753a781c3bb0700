//! What a proposal does to the data of actors, for members who are about to vote.

use synod_governance::entries::CertificateDer;
use synod_governance::protocol::{self, Feature};
use synod_governance::{Action, Constitution, ReplaceActor};
use synod_types::{ActorId, Time};

/// Who will read whose data after these actions, and who will lose its own.
pub fn lines(actions: &[Action], constitution: &Constitution, now: Time) -> String {
    let mut protocol = constitution.protocol_number();
    let mut text = String::new();
    for action in actions {
        if let Action::SetProtocol(set) = action {
            protocol = protocol::highest(protocol, set.number);
        }
        text += &of_action(action, protocol, constitution);
    }
    text + &keys_in_settings(actions, constitution, now)
}

fn of_action(action: &Action, protocol: u32, constitution: &Constitution) -> String {
    let name =
        |id: &ActorId| constitution.name_of(id).map_or_else(|| format!("actor {id}"), |name| format!("{name:?}"));
    match action {
        Action::ReplaceMember(replace) | Action::ReplaceParticipant(replace) | Action::ResetMember(replace)
            if changes_key(replace, constitution) =>
        {
            let actor = name(&replace.id);
            let old_key = old_key_lines(replace, constitution);
            if !Feature::InheritedIds.is_in(protocol) || matches!(action, Action::ResetMember(_)) {
                let loss = format!("{actor} gets a new ID, and loses its private data and its rights in adapters");
                return line("warning", &loss) + &old_key;
            }
            let access = format!("the new key will read everything of {actor}, and gets its ID and all its rights");
            line("discloses", &access) + &old_key
        }
        Action::LinkActor(link) => {
            let actor = name(&link.id);
            let loss = format!("{actor} loses the data and rights of its present ID; restore_actor keeps both IDs");
            inheritance(&format!("the key of {actor}"), &link.predecessor) + &line("warning", &loss)
        }
        Action::RestoreActor(restore) => inheritance("the new key", &restore.predecessor),
        Action::SetAdapter(set) if constitution.adapters.iter().all(|adapter| adapter.name != set.name) => {
            let adapter = set.name.as_str();
            line(
                "adds code",
                &format!("the adapter {adapter:?} can read the data of all adapters, and cannot be removed"),
            )
        }
        _ => String::new(),
    }
}

fn changes_key(replace: &ReplaceActor, constitution: &Constitution) -> bool {
    let key = replace.certificate.as_ref().and_then(|certificate| certificate.actor_id());
    key.is_some_and(|key| constitution.actor_with_key(&key) != Some(replace.id))
}

/// What ends with the old key, and which other keys outlive it.
fn old_key_lines(replace: &ReplaceActor, constitution: &Constitution) -> String {
    let mut text = line("old key", "stops working as soon as members accept");
    let owns_node = constitution.nodes.values().any(|node| node.owner == replace.id);
    if owns_node || constitution.share_keys.contains_key(&replace.id) {
        text += &line("other keys", "this action replaces no share key or node key; after a theft, replace those too");
    }
    if gives_up_authority(replace, constitution) {
        text += &line("warning", "the new certificate is not a CA, so it cannot issue identities or vouch for nodes");
    }
    text
}

/// Whether the actor's certificate is a CA, and the new one is not.
fn gives_up_authority(replace: &ReplaceActor, constitution: &Constitution) -> bool {
    let is_authority = |der: &CertificateDer| der.read().is_ok_and(|certificate| certificate.is_authority());
    let listed = constitution.actors.iter().find(|(_, actor)| constitution.id_of(actor) == Some(replace.id));
    let was_authority = listed.is_some_and(|(_, actor)| is_authority(&actor.certificate));
    was_authority && !replace.certificate.as_ref().is_some_and(is_authority)
}

fn inheritance(heir: &str, predecessor: &ActorId) -> String {
    line(
        "discloses",
        &format!("{heir} will read everything of the former actor {predecessor}, and gets all its rights"),
    ) + &line("warning", "nodes cannot check whose ID that was; synod proposal list --all shows earlier replacements")
}

/// Warns of new settings that name an actor by the digest of its key, where adapters expect its ID.
fn keys_in_settings(actions: &[Action], constitution: &Constitution, now: Time) -> String {
    let mut text = String::new();
    if !actions.iter().any(|action| matches!(action, Action::SetAdapter(_))) {
        return text;
    }
    let after = constitution.after(actions, now);
    for action in actions {
        let Action::SetAdapter(set) = action else { continue };
        let settings = String::from_utf8_lossy(&set.settings).to_ascii_lowercase();
        for (key, id) in &after.inherited_ids {
            if settings.contains(&key.to_hex()) && after.name_of(key).is_none() {
                let actor = after.name_of(id).unwrap_or_default();
                text += &line(
                    "warning",
                    &format!("the settings name {key}, the key of {actor:?}; adapters know only its ID, {id}"),
                );
            }
        }
    }
    text
}

fn line(name: &str, value: &str) -> String {
    format!("{name:<10} {value}\n")
}

#[cfg(test)]
mod tests {
    use synod_crypto::ActorKey;
    use synod_crypto::x509::{Validity, actor_certificate, organisation_certificate};
    use synod_governance::bounded::{Blob, Name};
    use synod_governance::entries::Pins;
    use synod_governance::protocol::PROTOCOL_6;
    use synod_governance::{AddActor, LinkActor, Role, SetProtocol};

    use super::*;

    const NOW: Time = Time(1_768_435_200_000_000);

    fn certificate(seed: u8) -> CertificateDer {
        CertificateDer::of(&organisation_certificate(
            &ActorKey::from_seed(&[seed; 32]),
            "Alpha",
            Validity::days(NOW, 9),
        ))
    }

    fn leaf(seed: u8) -> CertificateDer {
        CertificateDer::of(&actor_certificate(&ActorKey::from_seed(&[seed; 32]), "Alpha", Validity::days(NOW, 9)))
    }

    fn constitution(protocol: u32, certificate: CertificateDer) -> Constitution {
        let mut constitution = Constitution::named(Name::new("net").unwrap());
        constitution.protocol = Some(protocol);
        let actor = AddActor { name: Name::new("Alpha").unwrap(), certificate, pins: Pins::default() };
        constitution.actors.push((Role::Member, actor));
        constitution
    }

    fn replacement_lines(constitution: &Constitution, new: CertificateDer) -> String {
        let id = constitution.actor_named("Alpha").unwrap();
        let replace = ReplaceActor { id, name: None, certificate: Some(new), pins: None };
        lines(&[Action::ReplaceMember(replace)], constitution, NOW)
    }

    #[test]
    fn ballots_warn_if_a_leaf_replaces_an_authority() {
        for (old, new, warns) in
            [(certificate(1), leaf(2), true), (certificate(1), certificate(2), false), (leaf(1), leaf(2), false)]
        {
            let text = replacement_lines(&constitution(PROTOCOL_6, old), new);
            assert_eq!(text.contains("is not a CA"), warns, "{text}");
        }
    }

    #[test]
    fn ballots_say_that_a_share_key_stays() {
        let mut constitution = constitution(PROTOCOL_6, certificate(1));
        assert!(!replacement_lines(&constitution, certificate(2)).contains("share key"));
        let share_key = Blob::new(ActorKey::from_seed(&[3; 32]).verifying_key().to_spki_der()).unwrap();
        constitution.share_keys.insert(certificate(1).actor_id().unwrap(), share_key);
        assert!(replacement_lines(&constitution, certificate(2)).contains("replaces no share key"));
    }

    #[test]
    fn ballots_say_who_will_read_everything() {
        let id = certificate(1).actor_id().unwrap();
        let replace = |seed| ReplaceActor { id, name: None, certificate: Some(certificate(seed)), pins: None };
        let raise = Action::SetProtocol(SetProtocol { number: PROTOCOL_6 });
        let link = Action::LinkActor(LinkActor { id, predecessor: ActorId([7; 32]) });
        // The protocol, the actions, and whether they disclose and lose data.
        let rows = [
            (PROTOCOL_6, vec![Action::ReplaceMember(replace(2))], true, false),
            (PROTOCOL_6, vec![Action::ReplaceMember(replace(1))], false, false),
            (PROTOCOL_6, vec![Action::ResetMember(replace(2))], false, true),
            (PROTOCOL_6, vec![link], true, true),
            (PROTOCOL_6 - 1, vec![Action::ReplaceMember(replace(2))], false, true),
            (PROTOCOL_6 - 1, vec![raise, Action::ReplaceMember(replace(2))], true, false),
        ];
        for (protocol, actions, discloses, loses) in rows {
            let text = lines(&actions, &constitution(protocol, certificate(1)), NOW);
            assert_eq!(text.contains("will read everything"), discloses, "{text}");
            assert_eq!(text.contains(" loses "), loses, "{text}");
            let replaces_key = (discloses || loses) && !matches!(actions[0], Action::LinkActor(_));
            assert_eq!(text.contains("stops working"), replaces_key, "{text}");
        }
    }
}
