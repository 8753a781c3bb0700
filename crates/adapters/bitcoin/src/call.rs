//! The calls of the ordered part. The ledger stores their encoding.

use bitcoin::block::Header;
use synod_crypto::sha256;
use synod_frost::{Message, Step};
use synod_kv::{Map, Tx};
use synod_types::codec::field::ListOf;
use synod_types::{Digest, Seqno, encode_variants};
use synod_worker::{CallContext, Reply};

use crate::books::{self, Relay};
use crate::headers::{self, HEADERS_PER_REQUEST_MAX};
use crate::proof::Proof;
use crate::refusal::Refusal;
use crate::settings::Settings;
use crate::stored::Consensus;
use crate::{addresses, keys, repairs, revision, status, transitions, withdrawals};

pub enum Call {
    /// Do what is due. The leader schedules it.
    Advance,
    /// A message of a holder.
    Message(Message),
    Headers(Vec<Header>),
    Prove(Proof),
    Relay {
        fee_rate: Option<u64>,
        scanned: u32,
    },
    Address([u8; 20]),
    Reserves,
    VaultAddress,
}

impl Call {
    pub fn execute(self, tx: &mut Tx<'_>, context: &CallContext<'_>, settings: &Settings) -> Result<Reply, Refusal> {
        let (now, actor) = (context.block.time, context.actor.id);
        match self {
            Self::Advance => transitions::advance(tx, now, id(context), settings),
            // An earlier release cannot decode these calls.
            Self::VaultAddress | Self::Message(Message { step: Step::Complaint, .. }) if !revision::is_second(tx) => {
                return Err(Refusal::RequestNotValid);
            }
            Self::Message(message) if message.step == Step::Complaint => {
                if keys::receive_complaint(tx, &message).is_err() {
                    return Err(Refusal::MessageNotAwaited);
                }
            }
            Self::Message(message) => {
                let records = [keys::receive, repairs::receive, transitions::receive];
                if !records.into_iter().any(|receive| receive(tx, now, &message).is_ok()) {
                    return Err(Refusal::MessageNotAwaited);
                }
            }
            Self::Headers(all) => all.into_iter().try_for_each(|it| headers::add(tx, now, settings.network(), it))?,
            Self::Prove(proof) => transitions::prove(tx, settings, &proof)?,
            Self::Relay { fee_rate, scanned } => books::put_relay(tx, actor, &Relay { at: now, fee_rate, scanned }),
            Self::Address(account) => {
                let (number, key) = keys::for_addresses(tx).ok_or(Refusal::KeyNotReady)?;
                let address = addresses::of_owner(tx, number, &key.descriptor, (actor, account))?;
                let address = status::address(tx, settings, &address);
                return Ok(stated(tx, context, status::reply(&address).private(), address.claims()));
            }
            Self::VaultAddress => {
                let address = status::vault_address(tx, settings).ok_or(Refusal::KeyNotReady)?;
                return Ok(stated(tx, context, status::reply(&address), address.claims()));
            }
            Self::Reserves => {
                withdrawals::take_burns(tx, now, settings);
                let reserves = status::reserves(tx, now, settings)?;
                return Ok(stated(tx, context, status::reply(&reserves), reserves.claims()));
            }
        }
        Ok(Reply::json(200, "{}").with_writes())
    }
}

/// Makes a transaction of a call that may have written nothing, because only that has a receipt.
fn stated(tx: &mut Tx<'_>, context: &CallContext<'_>, reply: Reply, claims: Digest) -> Reply {
    STATED.put(tx, &(), &context.seqno);
    reply.with_writes().with_claims(claims)
}

static STATED: Map<(), Seqno> = Map::from_static("bitcoin.stated");

/// Differs for each transaction, whatever seed the leader chooses.
fn id(context: &CallContext<'_>) -> Digest {
    sha256(&[b"synod bitcoin id v1", &context.block.seed, &context.seqno.0.to_be_bytes()])
}

encode_variants! {
    Call as "call" {
        0 => Advance,
        1 => Message(message),
        2 => Headers(all: ListOf(HEADERS_PER_REQUEST_MAX, Consensus)),
        3 => Prove(proof),
        4 => Relay { fee_rate, scanned },
        5 => Address(account),
        6 => Reserves,
        7 => VaultAddress,
    }
}
