//! Gives a live instance its access rules: the members' decisions, and the registry.

use synod_kv::Tx;

use crate::access_rules::records::{Editor, Management};
use crate::access_rules::revision::Revision;
use crate::access_rules::settings::{AccessSettings, Situation};
use crate::access_rules::table::Principal;
use crate::error::StateError;
use crate::execution::registry;
use crate::meter::Meter;
use crate::state::maps::Maps;
use crate::state::predeploys::{self, REGISTRY};
use crate::state::{account_topics, store};

/// The first revision with access rules.
pub(crate) const ACCESS_RULES_REVISION: u8 = 3;

/// Applies the setting `access` of the live instance `name`, if the revision has access rules. `before` is `None` for a new instance.
///
/// The error is the reason.
pub(crate) fn configure(
    tx: &mut Tx<'_>,
    name: &str,
    settings: &AccessSettings,
    before: Option<&AccessSettings>,
) -> Result<(), String> {
    let Some(revision) = Revision::of(store::revision(tx)) else { return Ok(()) };
    let unreadable = || format!("the records of instance {name} cannot be read");
    let instance = store::instance(&*tx, name).ok().flatten().ok_or_else(unreadable)?;
    let maps = Maps::of(name, &instance);
    install_registry(tx, &maps, revision).map_err(|_| unreadable())?;
    let has_account_topics = instance.is_confidential() && revision.has_account_topics();
    account_topics::set_in_use(tx, &maps, has_account_topics).map_err(|_| unreadable())?;

    // Before revision 5, an instance that continues an import needs a vote for each protection.
    let is_new = before.is_none() && (instance.imported.is_none() || revision >= Revision::Fifth);
    let situation = Situation { revision, is_confidential: instance.is_confidential(), is_new };
    let mut editor = Editor { tx, map: &maps.access, meter: &Meter::default() };
    let applied = settings.apply(&mut editor, before.unwrap_or(&AccessSettings::default()), situation);
    applied.map_err(|reason| format!("instance {name}: access: {reason}"))
}

/// Also takes the manager from the predeployed contracts. Multicall3 makes any call for any caller, so a rival could freeze it otherwise.
fn install_registry(tx: &mut Tx<'_>, maps: &Maps, revision: Revision) -> Result<(), StateError> {
    let mut editor = Editor { tx, map: &maps.access, meter: &Meter::default() };
    if editor.records().options()?.is_some() {
        return Ok(());
    }
    for contract in predeploys::ADDRESSES {
        editor.set_management(contract, Management { manager: Principal::NONE, is_pinned: false });
    }
    if predeploys::install_code(editor.tx, maps, REGISTRY, registry::CODE)? {
        let table =
            registry::compile(registry::OWN_RULES, revision).expect("each test of access rules compiles these rules");
        editor.set_table(REGISTRY, table.as_ref());
    }
    Ok(())
}
