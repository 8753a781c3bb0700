//! The commands of the guides "Backup" and "Disaster recovery".

use synod_explorer::{Actor, Approval, Checked, Node, Record, Subject, violated};
use synod_types::NodeId;

use super::commands::{identity, share_key};
use super::machine::Machine;
use super::processes::Processes;
use super::receipts::SERVICE_KEYS;

/// The copies of the ledger that a recovery can continue.
#[derive(Clone, Default)]
pub struct Backups {
    last: String,
    /// The ledger of the last machine that was switched off for good. After a disaster, it is longer than the backup.
    pub last_lost_ledger: String,
}

impl Processes<'_> {
    pub fn copy_ledger(&self, node: NodeId, last: &Record) -> Checked {
        // The certificate of the last write follows it into the ledger.
        if last.cosigners.is_some() {
            let author = self.consortium().actor(last.author).expect("it has just written");
            self.get(author, &format!("/node/receipt/{}/certified", last.txid), Some(node))?;
        }
        let machine = self.machine(node);
        let copy = format!("backup-of-{}", machine.name);
        self.write_network_file();
        if !self.synod.has(SERVICE_KEYS) {
            self.hand_out_service_keys()?;
        }
        // The first member may not own this node, and a recovery may have lost payloads.
        for command in
            [&["backup", &copy, "--node", &machine.home()][..], &["ledger", "verify", &copy, "--service", SERVICE_KEYS]]
        {
            let finished = self.synod.attempt(command);
            if ![0, crate::backup::NOT_CONFIRMED].contains(&finished.status)
                && !finished.stderr.contains("lacks payloads/")
            {
                return violated("a backup has all that its node has", format!("{finished:?}"));
            }
        }
        self.synod.write(SAVED_CONSTITUTION, self.run(&["constitution", "show"])?);
        self.backups.lock().unwrap().last = copy;
        Ok(())
    }

    /// Collects the approvals and the shares, and lets the new node count them. A member's own command may refuse before that.
    pub fn continue_ledger(
        &self,
        node: NodeId,
        approvals: &[Approval],
        holders: &[Actor],
    ) -> Checked<Result<(), String>> {
        let rescue = self.machine(node);
        let mut contributions = Vec::new();
        let mut holders = holders.to_vec();
        for &Approval { signer, subject } in approvals {
            let holder = holders.extract_if(.., |holder| *holder == signer && subject == Subject::Plan).next();
            contributions.push(self.approve(&rescue, subject, Some(signer), holder)?);
        }
        for holder in holders {
            contributions.push(self.approve(&rescue, Subject::Plan, None, Some(holder))?);
        }
        let files: Vec<String> = match contributions.into_iter().collect() {
            Ok(files) => files,
            Err(refusal) => return Ok(Err(refusal)),
        };

        let (plan, copy) = self.plan(&rescue, Subject::Plan)?;
        let home = rescue.home();
        let mut finish =
            vec!["recover", "finish", "--json", &plan, "--ledger", &copy, "--dir", &home, "--accept-losses"];
        finish.extend(files.iter().map(String::as_str));
        let finished = self.synod.attempt(&finish);
        match finished.status {
            0 if finished.json()["slot"] == node.0 => Ok(Ok(())),
            1 if !approvals.is_empty() || finished.stderr.contains("signature of a member") => Ok(Err(finished.stderr)),
            _ => violated("a recovery takes the next slot, or says why it fails", format!("{finished:?}")),
        }
    }

    /// The file with a signature, a share, or both. Each is made once. The inner error is the refusal of the command.
    fn approve(
        &self,
        rescue: &Machine,
        subject: Subject,
        signer: Option<Actor>,
        holder: Option<Actor>,
    ) -> Checked<Result<String, String>> {
        let (plan, copy) = self.plan(rescue, subject)?;
        let mut keys = Vec::new();
        keys.extend(signer.map(|signer| format!("--identity={}", identity(signer.key))));
        keys.extend(holder.map(|holder| format!("--share-key={}", share_key(holder))));
        let file = format!("{}/approval-of-{subject:?}{}.json", rescue.name, keys.concat());
        if self.synod.folder.join(&file).exists() {
            return Ok(Ok(file));
        }
        let mut approve = vec!["recover", "approve", &plan, "--ledger", &copy, "--out", &file, "--yes"];
        approve.extend(["--constitution", SAVED_CONSTITUTION]);
        approve.extend(keys.iter().map(String::as_str));
        let approved = self.synod.attempt(&approve);
        Ok(if approved.status == 0 { Ok(file) } else { Err(approved.stderr) })
    }

    /// The file of a plan, and the copy that it continues. Each plan is made once.
    fn plan(&self, rescue: &Machine, subject: Subject) -> Checked<(String, String)> {
        let Backups { last, last_lost_ledger } = self.backups.lock().unwrap().clone();
        let copy = if subject == Subject::OtherHistory { last_lost_ledger } else { last };
        let file = format!("{}/{subject:?}.json", rescue.name);
        if !self.synod.folder.join(&file).exists() {
            let node = if subject == Subject::OtherNode { self.rival_of(rescue)? } else { rescue.proposal() };
            self.synod.run(&[
                "recover",
                "plan",
                "--ledger",
                &copy,
                "--node",
                &node,
                "--out",
                &file,
                "--accept-losses",
            ])?;
        }
        Ok((file, copy))
    }

    /// The proposal for another node that could continue the ledger.
    fn rival_of(&self, rescue: &Machine) -> Checked<String> {
        let owner = self.consortium().members()[0];
        let node = Node { owner: owner.id, is_voter: true };
        Ok(Machine::create(&self.synod, format!("rival-of-{}", rescue.name), owner, node)?.proposal())
    }
}

const SAVED_CONSTITUTION: &str = "constitution-saved.toml";
