//! Alters the leader's messages to a real follower, and signs them again: those of the engine and of the agreement, keys, responses,
//! acknowledgements and proofs.
//!
//! Raft believes a peer that reports a removal or a rolled-back disk, so only a follower that tolerates liars must keep running.
//! None may panic, and each that runs must be able to start again.

#![no_main]

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use synod_agreement::{Complaint, Message, Progress, Timeout};
use synod_crypto::NodeKey;
use synod_fuzz::consortium::node_key;
use synod_fuzz::network::{Input, Recording, Rules, SCENES, kind};
use synod_fuzz::script::Script;
use synod_fuzz::seeds;
use synod_misbehaviour::{Acknowledgement, Evidence, InvalidBlock, Offence, Proof, Signed, VoteStatement};
use synod_types::{Decode, DecodeError, Decoder, Digest, Encode, Encoder};

fuzz_target!(init: seeds::write(each_scene_unchanged), |input: &[u8]| {
    let mut script = Script::new(input);
    let recording = Recording::of_scene(script.below(SCENES));
    let liar = Liar { recording, key: node_key(recording.leader) };
    let mut next_lie = script.below(messages(recording).count());

    let mut follower = recording.start_follower();
    for (place, (now, input)) in recording.inputs.iter().enumerate() {
        if let Input::Message { from, bytes } = input {
            if next_lie == 0 {
                let forged = liar.forge(&mut script, bytes);
                follower.handle(*now, Input::Message { from: recording.leader, bytes: forged });
                let is_withheld = *from == recording.leader && script.one_in(2);
                next_lie = if script.one_in(2) { script.below(8) } else { recording.inputs.len() - place };
                if is_withheld {
                    continue;
                }
            } else {
                next_lie -= 1;
            }
        }
        follower.handle(*now, input.clone());
    }

    if let Some(reason) = follower.stop_reason {
        assert!(recording.rules != Rules::Turns, "one liar has stopped a co-signer: {reason}");
        return;
    }
    follower.founding.keys = recording.keys.clone();
    follower.start(recording.end).expect("a follower can start from what it has stored");
});

/// What all peers have sent to the follower.
fn messages(recording: &Recording) -> impl Iterator<Item = &Bytes> {
    recording.inputs.iter().filter_map(|(_, input)| match input {
        Input::Message { bytes, .. } => Some(bytes),
        _ => None,
    })
}

struct Liar {
    recording: &'static Recording,
    key: NodeKey,
}

impl Liar {
    /// A message to send before the `next` one.
    fn forge(&self, script: &mut Script<'_>, next: &Bytes) -> Bytes {
        let original = match script.below(8) {
            1 | 2 => script.pick(&Vec::from_iter(messages(self.recording))).to_vec(),
            3 => script.bytes(255).to_vec(),
            4 => self.accusation(script),
            _ => next.to_vec(),
        };
        let edited = script.edited(&original);
        self.sign_again(&edited).unwrap_or(edited).into()
    }

    /// Honest scenes have no proof.
    fn accusation(&self, script: &mut Script<'_>) -> Vec<u8> {
        let invalid = InvalidBlock::new(Offence::WrongExecution, script.pick(&self.recording.leaders_blocks()));
        let Recording { leader, keys, founding, .. } = self.recording;
        let key = self.key.verifying_key().clone();
        let proof =
            Proof::new(&keys.service, founding.network, *leader, key, Evidence::InvalidBlock(Box::new(invalid)));
        (kind::PROOF, proof).to_bytes()
    }

    /// `message` with valid signatures, as far as the leader's keys can make them.
    fn sign_again(&self, message: &[u8]) -> Result<Vec<u8>, DecodeError> {
        let network = self.recording.founding.network;
        let input = &mut Decoder::new(message);
        let mut out = Encoder::default();
        let kind = u8::decode(input)?;
        kind.encode(&mut out);
        match kind {
            kind::CONSENSUS => {
                let (chain, vote) = <(Option<Digest>, Option<Signed<VoteStatement>>)>::decode(input)?;
                (chain, vote.map(|vote| Signed::new(vote.statement, network, &self.key))).encode(&mut out);
            }
            kind::SYNCED | kind::ACKNOWLEDGED => {
                let acknowledgement = Signed::<Acknowledgement>::decode(input)?.statement;
                Signed::new(acknowledgement, network, &self.key).encode(&mut out);
            }
            kind::PROOF => {
                let Proof { network, node, key, evidence, .. } = Proof::decode(input)?;
                Proof::new(&self.recording.keys.service, network, node, key, evidence).encode(&mut out);
            }
            kind::AGREEMENT => self.sign_agreement(Message::decode(input)?).encode(&mut out),
            _ => {}
        }
        out.raw(input.rest());
        Ok(out.finish())
    }

    /// The other signatures in these messages are those of a quorum, or go only to a leader.
    fn sign_agreement(&self, message: Message) -> Message {
        let network = self.recording.founding.network;
        let node = self.recording.leader;
        let own_timeout =
            |Timeout { view, .. }| Timeout { node, view, signature: Timeout::text(network, view).sign(&self.key) };
        match message {
            Message::Progress(progress) => {
                Message::Progress(Progress { timeout: progress.timeout.map(own_timeout), ..progress })
            }
            Message::Timeouts(mut timeouts) => {
                timeouts.iter_mut().filter(|timeout| timeout.node == node).for_each(|it| *it = own_timeout(*it));
                Message::Timeouts(timeouts)
            }
            Message::Complaint(Complaint { view, .. }) => {
                Message::Complaint(Complaint { node, view, signature: Complaint::text(network, view).sign(&self.key) })
            }
            other => other,
        }
    }
}

/// The zeros change nothing, and leave the fuzzer room for its choices.
fn each_scene_unchanged() -> impl Iterator<Item = Vec<u8>> {
    (0..SCENES).map(|scene| [&[scene as u8][..], &[0; 15]].concat())
}
