//! The longer help texts of governance.

/// The format of proposal files.
pub(super) const PROPOSAL_FILE: &str = "\
The file lists actions. They take effect together, in this order, or not at all:

  note = \"explanation for the other members\"

  [[action]]
  action = \"add_member\"
  name = \"Delta\"
  certificate_file = \"delta.crt\"   # relative to this file; or certificate = '''PEM'''
  pins = { organizational_unit = [\"Treasury\"] }   # conditions for leaf certificates; also san,
                                   # policy_oid, sub_ca; without pins: any leaf

  [[action]]
  action = \"set_policy\"
  kind = \"add_member\"              # without kind: the default policy
  value = { m_of_n = 3 }           # without value: back to the default

Policies:
  \"majority\", \"unanimous\", \"one_of_n\", { m_of_n = N }, { fraction = { num = 2, den = 3 } },
  { required = [\"Alpha\"] }, { all_of = [..] }, { any_of = [..] },
  { at_least = { k = 2, of = [..] } }

Other actions, with their keys:
  remove_member        id
  replace_member       id, certificate, name, pins: a new key inherits the ID and all data
  add_participant, remove_participant, replace_participant: as for members
  reset_member         as replace_member, but a new key gets a new ID and no data
  link_actor           id, predecessor: the actor continues under its predecessor's ID
  restore_actor        predecessor, name, certificate, pins: a new participant gets that ID
  add_node             as `synod node join` prints it
  replace_node         node, name, owner, public_key, address, evidence
  remove_node          node
  accept_loss          loss: \"payloads\", \"records\", \"shares\" or \"vault\", which the other actions may cost
  approve_code         measurement, framework, adapter, adapter_version, source_commit
  deny_code, forget_code: measurement
  set_proposers        kind, value: \"members\" or \"actors\"
  set_auto_vote        kind, value: { require = [PREDICATE, ..] }, see `synod rule set --help`
  set_proposal_expiry, set_lease: seconds
  set_protocol         number: one that all nodes know, see `synod node status`
  set_sample           percent: how many blocks of 100 a follower executes again
  set_consequences     value: { contradiction, invalid_block }, each \"eject\", \"suspend\" or \"propose\"
  set_state_quota      bytes of the applications' state that one actor may use
  set_share_threshold  holders: how many organisations restore the network's keys
  set_operator_key     node, public_key
  set_share_key        as `synod share new` prints it
  set_election_timeout milliseconds: how long a leader may be silent
  set_turn             seconds: how long one node leads, with co-signatures
  set_block_interval   milliseconds: the least time between blocks that are not full
  set_retention        value: a table with period_seconds and wait_seconds; nodes delete older data for ever
  set_segment_size     bytes: how much history forms one segment
  set_quorums          value: commit, two_owners, groups
  set_role             nodes, role: \"replica\" or \"validator\", for nodes without a vote
  set_speculation      gas_min: followers execute calls of that much gas for the leader
  set_cosigning        value: true if more than two thirds of the voters must execute and co-sign each block
  set_signed_requests  value: true if actors must sign their writes
  set_bond             value: { instance, token, amount, notice_seconds, fund }
  settle_bond          bond: its key in `synod node bonds`; forfeit: true or false
  settle_bitcoin       debt and amount: see `synod bitcoin debts`; remedy: \"credit\", \"close\" or \"pay\"; to
  approve_source       name, origin, paths, askers, roots or roots_file; optional: methods, actors,
                       credential, response_bytes_max, timeout_ms, requests_per_minute, agreement,
                       idempotency_key_seconds, content_type, headers
  remove_source        name
  set_restart          value: \"automatic\", or \"vote\" to pause after a stop of all nodes
  resume_network       after, root: as `synod node status` prints them
  set_blocks, set_epochs: value
  set_adapter          name, and settings or settings_file: the keys to change; null removes a key.
                       `synod constitution show --adapter NAME` prints those in force.
                       A new name adds that adapter, under the policy of approve_code too
  grant_auditor        name, certificate, part: \"application\", \"administration\" or \"both\"
  revoke_auditor       key: the id that `synod identity show` prints of the auditor's certificate
  set_tee_rule         platform, value: { allowed, tcb_min, tcb_statuses, advisories_denied }
  approve_firmware     platform, id, optional name
  remove_firmware      platform, id
  set_chips            platform, ids: the only chips that nodes may run on; [] allows any
  set_release_rule     issuer, feed, value: { svn_min }
  rotate_service_identity, begin_epoch

Actor ids (id, owner, actors, required, proposer_is) can be replaced by names. If an action changes an adapter, a source,
an auditor's grant or a table, each key that it omits keeps its value.";

/// How to sign with an HSM.
pub(super) const HSM: &str = "\
The HSM signs the bytes of OUT with the algorithm of its key: ECDSA with SHA-256 on P-256, with SHA-384 on P-384, or \
Ed25519. ECDSA signatures may be in DER or r || s. With a key in a file:

  synod ballot prepare 7 accept --out vote.tbs
  openssl dgst -sha256 -sign member-1.key -out vote.sig vote.tbs
  synod ballot submit --prepared vote.json --signature vote.sig

Select the certificate of the signing key with --signer. It may differ from the certificate of the connection.";

/// The format of standing rule files.
pub(super) const RULE_FILE: &str = "\
The constitution sets the kinds of actions that rules may accept, and the minimum conditions of each rule (auto_votes). \
A rule has kinds and a condition, which must hold for every action of a proposal:

  kinds = [\"add_node\"]
  [condition]
  all_of = [{ is = \"owner_is_actor\" }, { is = { actor_nodes_fewer_than = 3 } }]

Conditions:
  { is = PREDICATE }, { all_of = [..] }, { any_of = [..] }, { at_least = { k = 2, of = [..] } }
Predicates:
  { proposer_is = [NAME, ..] }, \"proposer_is_member\", \"owner_is_proposer\", \"owner_is_actor\",
  { actor_nodes_fewer_than = N }, \"code_is_approved\", \"tee_is_allowed\", { kind_is = [..] },
  { name_ends_with = TEXT }, { host_within = DOMAIN }";

/// Examples of new identities.
pub(super) const IDENTITY_EXAMPLES: &str = "\
Examples:
  synod identity new --name Delta --out delta                # one key, one certificate
  synod identity new --name 'Delta CA' --ca --out delta-ca   # an authority: propose this one
  synod identity new --name 'Delta desk 1' --issuer delta-ca --out desk-1
  synod proposal list --identity desk-1";

/// Examples of renewed certificates.
pub(super) const RENEW_EXAMPLES: &str = "\
Example, before or after the certificate of north expires:
  synod identity renew north > renew.toml
  synod proposal submit renew.toml --identity north
  synod ballot submit 7 accept --identity north     # likewise the other members";

/// The format of founding documents.
pub(super) const FOUNDING: &str = "\
A minimal constitution:
  [network]
  name = \"harbours\"
  [[member]]
  name = \"north\"
  certificate_file = \"north.crt\"   # or certificate = PEM; the path is relative to FILE
  [policies]
  default = { majority = {} }
  [[adapter]]
  name = \"log\"
  settings = \"\"
All other entries are optional. Their defaults are in the comments of `synod constitution show`.
If you list nodes, omit their public_key: the keys are created with the network.
To create the network: synod sandbox --constitution FILE --identity PATH";
