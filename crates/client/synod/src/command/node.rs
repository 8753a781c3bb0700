//! `synod node status`, and the entry point of `synod node run`.

pub(super) mod clocks;
mod cosigners;
mod damage;
mod links;
pub(super) mod metrics;
pub(super) mod protection;
mod protocol;
mod retention;
mod worker;

use std::process::ExitCode;

use serde::Serialize;
use synod_client::{
    ActorUsage, CertificateExpiring, Client, CosignerDigests, DamagedFile, Growth, Identity, LinkError, NodeEntry,
    NodeLink, NodeProtocol, NodeStatus, NodeWorker, Request, SettingsRefused, StateUsage, Trend, WrongClock, now,
};
use synod_crypto::Certificate;
use synod_describe::margins::{Margins, Statuses};
use synod_governance::entries::Pause;
use synod_governance::renewal::expires_soon;
use synod_governance::{Constitution, RetentionStatus};
use synod_types::NodeId;
use synod_types::limits::{STATE_QUOTA_WARNING_PERCENT, is_near_state_quota};

use self::protection::Protection;
use super::key_holders::{self, KeyHolders};
use crate::cli::NetworkArgs;
use crate::failure::Failure;
use crate::output;

/// The status of all nodes, as `synod node status --json` prints it. Programs rely on the field names.
#[derive(Debug, PartialEq, Serialize)]
pub struct Nodes {
    /// The nodes, in the order of the network file.
    pub nodes: Vec<NodeLine>,
    /// The application state of actors, if a node reports it.
    pub state: Option<StateUsage>,
    /// Certificates that expire soon or have expired, if a node reports them.
    pub certificates: Vec<CertificateExpiring>,
    /// Who can restore the network's keys, if a node sends the constitution.
    pub keys: Option<KeyHolders>,
    /// From which transaction on hybrid keys protect the ledger, if a node responds.
    pub hybrid_keys: Option<Protection>,
    /// How many more failures the network survives, and why nothing commits, if a node sends the constitution.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub margins: Option<Margins>,
    /// The pause, if the network is paused.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pause: Option<Pause>,
    /// How far the deletion of old data has come, if there is a retention period or a horizon.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<RetentionStatus>,
    /// The nodes whose system clocks are wrong.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub wrong_clocks: Vec<WrongClock>,
    /// The error of nodes that refuse this client.
    #[serde(skip)]
    pub refusal: Option<Refusal>,
}

/// The error of nodes that refuse a client.
#[derive(Clone, Debug, PartialEq)]
pub struct Refusal {
    /// The message.
    pub message: String,
    /// The hint.
    pub hint: Option<String>,
}

impl Refusal {
    /// Converts the refusal to a failure of the command.
    pub fn into_failure(self) -> Failure {
        Failure::new(self.message, self.hint.unwrap_or("use another identity in the network file".into()))
    }
}

/// The status of one node. Some fields are null if it does not respond.
#[derive(Debug, PartialEq, Serialize)]
pub struct NodeLine {
    id: u64,
    url: String,
    pid: Option<u32>,
    role: Option<String>,
    view: Option<u64>,
    last: Option<String>,
    committed: Option<String>,
    disk_low: Option<bool>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    disk_stalled: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    stalled_files: Vec<String>,
    archive_failing: Option<bool>,
    memory_low: Option<bool>,
    growth: Option<Growth>,
    protocol: Option<NodeProtocol>,
    worker: Option<NodeWorker>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    damaged_files: Vec<DamagedFile>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    links: Vec<NodeLink>,
    #[serde(skip_serializing_if = "Option::is_none")]
    missing_records: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cosigners: Option<CosignerDigests>,
    dir: Option<String>,
    /// The reason for a missing status.
    problem: Option<String>,
    /// Whether the node responds, but refuses this client.
    #[serde(skip)]
    is_refusal: bool,
    /// Whether the node responds with a certificate that the service has not issued.
    #[serde(skip)]
    has_unknown_issuer: bool,
    /// The whole response.
    #[serde(skip)]
    status: Option<NodeStatus>,
}

impl NodeLine {
    fn new(entry: &NodeEntry, status: Result<NodeStatus, LinkError>) -> Self {
        let answer = status.as_ref().ok();
        Self {
            id: entry.id.0,
            url: entry.url.clone(),
            pid: entry.pid(),
            role: answer.map(|status| status.role.clone()),
            view: answer.map(|status| status.view),
            last: answer.map(|status| status.last.clone()),
            committed: answer.map(|status| status.committed.clone()),
            disk_low: answer.map(|status| status.disk_low),
            disk_stalled: answer.is_some_and(|status| status.disk_stalled),
            stalled_files: answer.map(|status| status.stalled_files.clone()).unwrap_or_default(),
            archive_failing: None,
            memory_low: answer.map(|status| status.memory_low),
            growth: answer.and_then(|status| status.growth),
            protocol: answer.map(|status| status.protocol),
            worker: answer.and_then(|status| status.worker),
            damaged_files: answer.map(|status| status.damaged_files.clone()).unwrap_or_default(),
            links: answer.map(|status| status.links.clone()).unwrap_or_default(),
            missing_records: answer.and_then(|status| status.missing_records),
            cosigners: answer.and_then(|status| status.cosigners.clone()),
            dir: entry.dir.as_ref().map(|dir| dir.display().to_string()),
            problem: status.as_ref().err().map(|error| match std::error::Error::source(error) {
                Some(cause) => format!("{error}: {cause}"),
                None => error.to_string(),
            }),
            is_refusal: matches!(status, Err(LinkError::Refused { .. })),
            has_unknown_issuer: status.as_ref().is_err_and(is_unknown_issuer),
            status: answer.cloned(),
        }
    }

    /// A warning if the node's disk, or another of its volumes, does not respond.
    fn stall_warning(&self) -> Option<String> {
        let fault = match &self.stalled_files[..] {
            _ if self.disk_stalled => "has stalled, so the node cannot serve".to_owned(),
            [] => return None,
            files => format!("does not respond for these files: {}", files.join(", ")),
        };
        Some(format!(
            "warning: the disk of node {} {fault}\n\
             hint: check that disk or its mount; the node returns by itself, and a restart does not help",
            self.id
        ))
    }

    /// Whether the node has caught up, and serves clients.
    fn takes_part(&self) -> bool {
        matches!(self.role.as_deref(), Some("leader" | "follower" | "validator" | "replica"))
    }

    /// A warning if the node's archive fails, or if a node that serves clients has not said whether it does.
    fn archive_warning(&self) -> Option<String> {
        let finding = match self.archive_failing {
            Some(true) => format!("the archive of node {} is failing", self.id),
            None if self.takes_part() => format!("node {} has not said whether its archive works", self.id),
            Some(false) | None => return None,
        };
        Some(format!("warning: {finding}\nhint: read the node's log, and run synod doctor on its machine"))
    }

    fn text(&self) -> String {
        let or_dash = |text: &Option<String>| text.clone().unwrap_or("-".into());
        let without = if self.is_refusal { "refused" } else { "no answer" };
        let role = self.role.as_deref().unwrap_or(without);
        let pid = self.pid.map(|pid| pid.to_string());
        format!(
            "{:>4}  {:<10}  {:>4}  {:>12}  {:>12}  {:>7}  {}\n",
            self.id,
            role,
            or_dash(&self.view.map(|view| view.to_string())),
            or_dash(&self.last),
            or_dash(&self.committed),
            or_dash(&pid),
            self.url
        )
    }
}

/// Whether the service has not issued the certificate of the node. That is normal until the node has the network's keys.
pub(super) fn is_unknown_issuer(error: &LinkError) -> bool {
    let LinkError::NotConnected { source, .. } = error else { return false };
    let cause = source.get_ref().and_then(|cause| cause.downcast_ref());
    matches!(cause, Some(rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer)))
}

/// Names the voters that the network file lacks. After a replacement, operators easily forget the new node.
fn warn_of_omitted_voters(shown: &Nodes, constitution: &Constitution) {
    for (slot, entry) in &constitution.nodes {
        if entry.role.is_voter() && shown.nodes.iter().all(|node| node.id != slot.0) {
            eprintln!(
                "hint: the network file lacks the voter {slot}; if it is new, add it there, and under [peers] in each node.toml"
            );
        }
    }
}

/// Shows the status of every node. Exit status 1 if one does not respond.
///
/// Scripts wait for this exit status before they resume a network, or upgrade the next node. So the faults of a network that
/// responds are warnings here, and failures of `synod doctor`.
///
/// # Errors
/// If the network file is unusable.
pub async fn status(args: NetworkArgs, json: bool) -> Result<ExitCode, Failure> {
    let network = args.load()?;
    let leaf = leaf_expiring(&network.identity);
    let client = Client::new(network)?;
    let mut nodes = ask(&client).await;
    nodes.certificates.extend(leaf);
    for node in nodes.nodes.iter_mut().filter(|node| node.role.is_some()) {
        node.archive_failing = metrics::is_archive_failing(&client, NodeId(node.id)).await;
    }
    nodes.state = usage(&client, &nodes).await;
    let constitution = nodes.add_keys_and_margins(&client).await;
    if json {
        output::json(&nodes)?;
    } else {
        output::text("node  role        view          last     committed      pid  url\n")?;
        nodes.nodes.iter().try_for_each(|node| output::text(&node.text()))?;
        if let Some(margins) = &nodes.margins {
            output::text(&format!("\n{}\n", margins.sentences().join("\n")))?;
        }
        nodes.state.iter().try_for_each(|state| output::text(&usage_text(state)))?;
        output::text(&nodes.growth_text())?;
        output::text(&nodes.space_text())?;
        if let Some(leader) =
            nodes.nodes.iter().filter(|it| it.role.as_deref() == Some("leader")).max_by_key(|it| it.view)
        {
            output::text(&links::text(leader.id, &leader.links))?;
        }
        let digests = nodes.nodes.iter().filter_map(|node| Some((node.id, node.cosigners.as_ref()?)));
        output::text(&cosigners::text(digests))?;
        output::text(&certificates_text(&nodes.certificates, now().seconds()))?;
        output::text(&protocol::text(nodes.nodes.iter().map(|node| (node.id, node.protocol))))?;
        nodes.keys.iter().try_for_each(|keys| output::text(&keys.text()))?;
        if let (Some(protection), Some(constitution)) = (&nodes.hybrid_keys, &constitution) {
            output::text(&protection.text(constitution.protocol_number()))?;
        }
        if let Some(status) = &nodes.retention {
            output::text(&retention::text(status, constitution.as_ref(), now().seconds()))?;
        }
    }
    if let Some(constitution) = &constitution {
        warn_of_omitted_voters(&nodes, constitution);
        warn_of_culprits(&client, constitution).await;
    }
    if let Some(status) = nodes.most_recent().and_then(|node| nodes.statuses()[&node]) {
        print_refused_settings(status);
    }
    if let Some(warning) = nodes.state.as_ref().and_then(quota_warning) {
        eprintln!("{warning}");
    }
    if let (Some(keys), Some(margins)) = (&nodes.keys, &nodes.margins)
        && let Some(warning) = keys.warning(margins.shares)
    {
        eprintln!("{warning}");
    }
    match nodes.keys.as_ref().map(KeyHolders::recovery_problem) {
        Some(Some(problem)) => eprintln!("warning: {problem}\nhint: {}", key_holders::SHARE_KEY_HINT),
        Some(None) => {}
        None => eprintln!("warning: no node could be asked whether the network commits, and can be recovered"),
    }
    for clock in &nodes.wrong_clocks {
        eprintln!("warning: {}\nhint: {}", clocks::describe(clock), clocks::HINT);
    }
    certificate_hints(&nodes.certificates).for_each(|hint| eprintln!("hint: {hint}"));
    for node in &nodes.nodes {
        if let Some(warning) = node.worker.and_then(|worker| worker::warning(node.id, worker)) {
            eprintln!("{warning}");
        }
        if let Some(warning) = node.stall_warning() {
            eprintln!("{warning}");
        }
        if let Some(warning) = node.archive_warning() {
            eprintln!("{warning}");
        }
        for file in &node.damaged_files {
            eprintln!("{}", damage::warning(node.id, file));
        }
        if node.role.as_deref() == Some("resuming") {
            eprintln!(
                "hint: if node {} stays resuming, start most voters, list them under [peers] in its node.toml, and read its log",
                node.id
            );
        }
        if let Some(missing) = node.missing_records {
            eprintln!(
                "warning: node {} has still to fetch {missing} older records of the ledger\n\
                 hint: until then, keep the other nodes running, and remove none",
                node.id
            );
        }
        if let Some(problem) = &node.problem {
            eprintln!("node {}: {problem}", node.id);
        }
        if node.has_unknown_issuer {
            eprintln!(
                "hint: node {} may still be waiting for a vote or for the network's keys, so read its log; \
                 otherwise, check the service certificate in the network file",
                node.id
            );
        }
    }
    if let Some(warning) = nodes.retention.as_ref().and_then(|status| retention::warning(status, now().seconds())) {
        eprintln!("{warning}");
    }
    if let Some(pause) = nodes.pause {
        eprintln!("{}", pause_warning(pause));
    }
    if let Some(refusal) = nodes.refusal {
        return Err(refusal.into_failure());
    }
    let silent = nodes.nodes.iter().filter(|node| node.role.is_none()).count();
    if silent > 0 {
        eprintln!(
            "hint: {silent} of {} nodes did not respond; see the file `log` in a node's directory, or the output of nodes that you started yourself",
            nodes.nodes.len()
        );
        return Ok(ExitCode::FAILURE);
    }
    Ok(ExitCode::SUCCESS)
}

/// Reads the status of all nodes in parallel.
pub async fn ask(client: &Client) -> Nodes {
    let (entries, statuses) = (client.nodes(), client.statuses().await);
    let refusal = statuses.iter().find_map(|(_, status)| match status {
        Err(LinkError::Refused { message, hint }) => Some(Refusal { message: message.clone(), hint: hint.clone() }),
        _ => None,
    });
    if let Some(hint) = statuses.iter().find_map(|(_, status)| status.as_ref().err()?.proxy_hint()) {
        eprintln!("hint: {hint}");
    }
    let latest = latest(&statuses);
    let certificates = latest.map(|status| status.certificates_expiring.clone()).unwrap_or_default();
    let pause = latest.and_then(|status| status.pause);
    let retention = latest.and_then(|status| status.retention.clone());
    let hybrid_keys =
        latest.map(|latest| Protection::of(latest, statuses.iter().filter_map(|(_, status)| status.as_ref().ok())));
    let wrong_clocks = clocks::wrong_by(&statuses);
    let nodes = entries.iter().zip(statuses).map(|(entry, (_, status))| NodeLine::new(entry, status)).collect();
    Nodes {
        nodes,
        state: None,
        certificates,
        keys: None,
        hybrid_keys,
        margins: None,
        pause,
        retention,
        wrong_clocks,
        refusal,
    }
}

/// Warns of adapters whose settings in the constitution are not in force.
pub async fn warn_of_refused_settings(client: &Client) {
    // One node is enough, and a silent one must not delay the command.
    let Ok(response) = client.send(Request::get("/node/status")).await else { return };
    let Ok(status) = serde_json::from_slice::<NodeStatus>(&response.body) else { return };
    print_refused_settings(&status);
}

fn print_refused_settings(status: &NodeStatus) {
    for SettingsRefused { adapter, reason } in &status.settings_refused {
        eprintln!(
            "warning: the settings of {adapter:?} in the constitution are not in force, because the adapter has refused them: {reason:?}"
        );
        eprintln!("hint: the earlier settings still apply; correct the refused ones, and propose them again");
    }
}

/// Warns of nodes that have misbehaved or are suspended.
async fn warn_of_culprits(client: &Client, constitution: &Constitution) {
    let accusations = client.accusations().await;
    accusations.iter().for_each(|accusation| eprintln!("warning: {accusation}"));
    if !accusations.is_empty() {
        eprintln!("hint: synod node proofs lists the proofs; delete removed nodes from the network file");
    }
    for (node, _) in constitution.nodes.iter().filter(|(_, node)| node.is_suspended()) {
        eprintln!(
            "warning: node {node} is suspended\nhint: its owner reinstates it with a new key: synod node renew --dir DIR"
        );
    }
}

/// The client's own leaf certificate, if it expires soon. Nodes do not report it.
pub fn leaf_expiring(identity: &Identity) -> Option<CertificateExpiring> {
    let [leaf, _, ..] = identity.certificates() else { return None };
    let leaf = Certificate::from_der(leaf.to_vec()).ok()?;
    let name = leaf.common_name().unwrap_or_default().to_owned();
    let expires = leaf.valid_until();
    expires_soon(expires, now()).then(|| CertificateExpiring {
        holder: "leaf".into(),
        name,
        expires: expires.seconds(),
    })
}

/// The status of the node that has committed most: lagging nodes may list renewed certificates, or a pause that has ended.
fn latest(statuses: &[(NodeId, Result<NodeStatus, LinkError>)]) -> Option<&NodeStatus> {
    let answers = statuses.iter().filter_map(|(_, status)| status.as_ref().ok());
    answers.max_by_key(|status| status.committed().map(|txid| txid.seqno))
}

/// What members do about a pause.
pub fn pause_warning(Pause { after, root }: Pause) -> String {
    format!(
        "warning: all nodes were stopped after transaction number {after}, so the network is paused and serves no applications\n\
         hint: check with synod receipt get that it has your last transactions, then let members accept this proposal:\n\n\
         [[action]]\naction = \"resume_network\"\nafter = {after}\nroot = \"{root}\""
    )
}

fn certificates_text(certificates: &[CertificateExpiring], now: u64) -> String {
    if certificates.is_empty() {
        return String::new();
    }
    let mut text = "\ncertificates to renew\n".to_owned();
    for CertificateExpiring { holder, name, expires } in certificates {
        let when = match expires.checked_sub(now) {
            Some(left) => format!("expires {}", output::expiry(left)),
            None => "has expired".into(),
        };
        text += &format!("{when:>20}  {}\n", format!("{holder} {name}").trim_end());
    }
    text
}

/// Hints for the renewal of these certificates.
fn certificate_hints(certificates: &[CertificateExpiring]) -> impl Iterator<Item = &'static str> {
    let is_any =
        |holders: &[&str]| certificates.iter().any(|certificate| holders.contains(&certificate.holder.as_str()));
    let hints = [
        (
            is_any(&["member", "participant"]),
            "actors renew their certificates with synod identity renew, and members accept them; nodes refuse actors with an \
            expired certificate",
        ),
        (is_any(&["leaf"]), "issue a new certificate to this client: this needs no vote"),
    ];
    hints.into_iter().filter_map(|(applies, hint)| applies.then_some(hint))
}

/// Reads the state usage from the first node that responds.
async fn usage(client: &Client, nodes: &Nodes) -> Option<StateUsage> {
    client.usage(NodeId(nodes.nodes.iter().find(|node| node.takes_part())?.id)).await.ok()
}

fn usage_text(state: &StateUsage) -> String {
    let line = |actor: &ActorUsage| {
        let name = actor.name.as_deref().unwrap_or(&actor.id);
        format!("\n{name} uses {} of state, of a quota of {}\n", size(actor.used), size(state.quota))
    };
    state.actors.iter().map(line).collect()
}

/// A warning if the actor is close to its state quota.
fn quota_warning(state: &StateUsage) -> Option<String> {
    let near = state.actors.iter().find(|actor| is_near_state_quota(actor.used, state.quota))?;
    Some(format!(
        "warning: more than {STATE_QUOTA_WARNING_PERCENT} % of the state quota is used by {}\n\
         hint: nodes refuse writes beyond the quota; members can raise it with the action set_state_quota",
        near.name.as_deref().unwrap_or(&near.id)
    ))
}

/// A size with one decimal and a unit.
fn size(bytes: u64) -> String {
    let units = [(30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(bits, _)| bytes >> bits > 0) {
        Some((bits, unit)) => format!("{:.1} {unit}", bytes as f64 / (1_u64 << bits) as f64),
        None => format!("{bytes} B"),
    }
}

impl Nodes {
    /// Fills in what follows from the constitution, and returns it; `None` if no node sends it.
    pub async fn add_keys_and_margins(&mut self, client: &Client) -> Option<Constitution> {
        let constitution = key_holders::constitution(client, self.most_recent()?).await?;
        let responds = |id: NodeId| self.nodes.iter().find(|node| node.id == id.0).map(|node| node.role.is_some());
        self.keys = Some(KeyHolders::of(&constitution, responds));
        self.margins = Some(Margins::of(&constitution, &self.statuses()));
        Some(constitution)
    }

    fn statuses(&self) -> Statuses<'_> {
        self.nodes.iter().map(|node| (NodeId(node.id), node.status.as_ref())).collect()
    }

    /// Among the nodes that serve clients, with or without a leader, the one that has committed most.
    fn most_recent(&self) -> Option<NodeId> {
        let committed = |node: &&NodeLine| node.status.as_ref().and_then(NodeStatus::committed).map(|txid| txid.seqno);
        let serves =
            |node: &&NodeLine| !matches!(node.role.as_deref(), None | Some("resuming" | "joining" | "removed"));
        self.nodes.iter().filter(serves).max_by_key(committed).map(|node| NodeId(node.id))
    }

    /// What each node uses and has left; empty if no node has measured it yet.
    fn growth_text(&self) -> String {
        let trend = |Trend { bytes, change }| {
            format!("{} ({}{})", size(bytes), if change < 0 { '-' } else { '+' }, size(change.unsigned_abs()))
        };
        let line = |node: &NodeLine| {
            let Growth { seconds, state, memory_free, disk_free } = node.growth?;
            let [state, memory, disk] = [state, memory_free, disk_free].map(trend);
            Some(format!("{:>4}  {state:>23}  {memory:>23}  {disk:>23}  {seconds:>11} s\n", node.id))
        };
        let lines: String = self.nodes.iter().filter_map(line).collect();
        if lines.is_empty() {
            return lines;
        }
        format!(
            "\nnode  {:>23}  {:>23}  {:>23}  measured over\n{lines}",
            "state, in whole MiB", "free memory", "free disk space"
        )
    }

    /// The nodes that are low on disk space or memory; empty if there are none.
    fn space_text(&self) -> String {
        let text = |what: &str, is_low: fn(&NodeLine) -> Option<bool>| {
            let low = self.nodes.iter().filter(|node| is_low(node) == Some(true));
            let low: Vec<_> = low.map(|node| node.id.to_string()).collect();
            if low.is_empty() {
                return String::new();
            }
            format!("\nlow on {what}: node {}; if commits need them, applications cannot write\n", low.join(", "))
        };
        text("disk space", |node| node.disk_low) + &text("memory", |node| node.memory_low)
    }

    /// The leader, if it responds.
    pub fn leader(&self) -> Option<NodeId> {
        self.nodes.iter().find(|node| node.role.as_deref() == Some("leader")).map(|node| NodeId(node.id))
    }

    /// Whether all nodes respond and one of them leads. `given_up` nodes may be missing, and members may have removed
    /// others or not added them yet.
    pub fn is_ready_but_for(&self, given_up: usize) -> bool {
        let role = |wanted: &str| self.nodes.iter().filter(|node| node.role.as_deref() == Some(wanted)).count();
        let settled =
            role("leader") + role("follower") + role("validator") + role("replica") + role("removed") + role("joining");
        role("leader") == 1 && settled + given_up >= self.nodes.len()
    }
}

#[cfg(test)]
mod tests;
