//! Members add adapters to the living network.

use synod_governance::Action;
use synod_governance::bounded::{Name, TextBlob};
use synod_governance::entries::AdapterEntry;
use synod_governance::protocol::PROTOCOL_6;

use super::operation::Operation;
use super::operator::{Operator, Outcome};
use super::records::has_adapter;
use crate::adapters::settings;
use crate::check::{Checked, violated};
use crate::governor::READABLE;
use crate::world::World;

impl Operator<'_> {
    pub async fn add_adapter(&self, operation: Operation) -> Checked<Outcome> {
        let Some(name) = operation.select(&lacking(&self.task.world())) else { return Ok(Outcome::Skipped) };
        let outcome = self.decide(vec![self.set_adapter(name)?]).await?;
        if self.task.world().tables().protocol().expect(READABLE) < PROTOCOL_6 {
            return match outcome {
                Outcome::Skipped => Ok(Outcome::Done),
                Outcome::Done => violated("a released protocol keeps its rules", format!("members have added {name}")),
            };
        }
        if outcome == Outcome::Done {
            self.expect("each node serves an added adapter", |world| is_set_up_everywhere(world, name)).await?;
        }
        Ok(outcome)
    }

    /// The action with the usual settings of the adapter `name`.
    pub fn set_adapter(&self, name: &str) -> Checked<Action> {
        let mut operators = Vec::new();
        for party in self.shared.parties().current.values() {
            operators.push(party.user(self.task)?.actor.id);
        }
        // Below protocol 6, the proposal must be refused for its adapter, and not for its settings.
        let protocol = PROTOCOL_6.max(self.task.world().tables().protocol().expect(READABLE));
        let settings = TextBlob::new(settings(name, protocol, &operators).into_bytes()).expect("they are short");
        Ok(Action::SetAdapter(AdapterEntry { name: Name::new(name).expect("a name"), settings }))
    }
}

/// The adapters that the program has, and the network lacks.
fn lacking(world: &World) -> Vec<&'static str> {
    let program = world.swarm.adapters.addable();
    program.iter().map(|kit| kit.name).filter(|name| !has_adapter(world, name)).collect()
}

fn is_set_up_everywhere(world: &World, name: &str) -> bool {
    let mut processes = world.listed().into_iter().filter_map(|node| world.machines[&node].process.as_ref());
    processes.all(|process| process.reader.find(name).is_some() && process.reader.refused_settings().next().is_none())
}
