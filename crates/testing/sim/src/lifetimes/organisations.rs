//! The operations on members and participants, by the manual's guide "Members".

use synod_governance::bounded::{Blob, Name};
use synod_governance::entries::CertificateDer;
use synod_governance::protocol::PROTOCOL_6;
use synod_governance::{Action, AddActor, Pins, RemoveActor, RemoveNode, ReplaceActor, Role, SetShareKey};

use super::operation::Operation;
use super::operator::{Operator, Outcome};
use super::parties::{Party, new_identity};
use super::records::nodes_of;
use crate::check::Checked;
use crate::consortium::{ACTORS, Organisation};
use crate::governor::READABLE;

impl Operator<'_> {
    /// Registers the share keys of all founders.
    pub async fn register_share_keys(&self) -> Checked {
        let parties = self.shared.parties();
        let actions = parties.current.values().map(|party| self.share_key_action(party)).collect::<Checked<_>>()?;
        self.decide_or_fail(actions).await
    }

    pub async fn add_member(&mut self) -> Checked<Outcome> {
        if self.shared.parties().members().len() >= MEMBERS_MAX {
            return Ok(Outcome::Skipped);
        }
        let identity = self.next_identity();
        let number = self.newest_number();
        let party = Party::new(number, identity, Role::Member);
        let name = Name::new(party.identity.name.as_str()).expect("a name");
        let certificate = CertificateDer::of(&party.identity.certificate);
        self.decide_or_fail(vec![Action::AddMember(AddActor { name, certificate, pins: Pins::default() })]).await?;
        let share_key = self.share_key_action(&party)?;
        self.shared.parties.borrow_mut().current.insert(number, party);
        self.decide_or_fail(vec![share_key]).await?;
        Ok(Outcome::Done)
    }

    /// Members accept the loss of the payloads that only its nodes hold.
    pub async fn remove_member(&self, operation: Operation) -> Checked<Outcome> {
        let parties = self.shared.parties();
        let members = parties.members();
        let Some(number) = operation.select(&members).filter(|_| members.len() > MEMBERS_MIN) else {
            return Ok(Outcome::Skipped);
        };
        self.pause_applications().await;
        let party = &parties.current[&number];
        let id = party.user(self.task)?.actor.id;
        let nodes = nodes_of(&self.task.world(), id);
        let mut actions: Vec<_> = nodes.iter().map(|node| Action::RemoveNode(RemoveNode { node: *node })).collect();
        actions.push(Action::RemoveMember(RemoveActor { id }));
        if self.decide(self.accepting_lost_payloads(actions)).await? == Outcome::Skipped {
            return Ok(Outcome::Skipped);
        }
        self.give_up_payloads(&nodes);
        self.shared.parties.borrow_mut().remove(number);
        self.await_configuration().await?;
        nodes.into_iter().for_each(|node| self.task.world().retire_machine(node));
        Ok(Outcome::Done)
    }

    pub async fn replace_actor_key(&mut self, operation: Operation) -> Checked<Outcome> {
        self.pause_applications().await;
        let parties = self.shared.parties();
        let number = operation.select(&parties.numbers()).expect("there are members");
        let party = &parties.current[&number];
        let identity = self.next_identity();
        let certificate = Some(CertificateDer::of(&identity.certificate));
        let id = party.user(self.task)?.actor.id;
        let nodes = nodes_of(&self.task.world(), id);
        let replace = ReplaceActor { id, name: None, certificate, pins: None };
        let action = match party.role {
            Role::Member => Action::ReplaceMember(replace),
            _ => Action::ReplaceParticipant(replace),
        };
        self.decide_or_fail(vec![action]).await?;
        let mut successor = number;
        // Under an earlier protocol, nodes must do what the last release does. The successor is another actor, and inherits no data.
        if self.task.world().tables().protocol().expect(READABLE) < PROTOCOL_6 {
            successor = self.newest_number();
            self.give_up_payloads(&nodes);
        }
        let mut parties = self.shared.parties.borrow_mut();
        parties.remove(number);
        parties.current.insert(successor, Party { identity, ..party.clone() });
        Ok(Outcome::Done)
    }

    fn share_key_action(&self, party: &Party) -> Checked<Action> {
        let public_key = Some(Blob::new(party.share_key.verifying_key().to_spki_der()).expect("a key"));
        Ok(Action::SetShareKey(SetShareKey { id: party.user(self.task)?.actor.id, public_key }))
    }

    /// The number for an organisation with the last result of [`Self::next_identity`].
    const fn newest_number(&self) -> usize {
        ACTORS + self.identities
    }

    fn next_identity(&mut self) -> Organisation {
        self.identities += 1;
        new_identity(self.identities)
    }
}

/// The fewest members that a lifetime keeps.
const MEMBERS_MIN: usize = 2;

/// The most. Each ballot is a transaction.
const MEMBERS_MAX: usize = 4;
