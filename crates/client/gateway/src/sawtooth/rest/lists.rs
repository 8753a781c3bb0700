//! Lists with paging. Blocks and their content begin with the newest, and the state with the lowest address.

use serde_json::{Value, json};
use synod_sawtooth::query::{Blocks, Entries, Page};
use synod_sawtooth::{Address, Head, Id, Kind, Prefix};

use super::json::{self, Item};
use super::{Call, Error, LISTED_MAX};
use crate::answer::Answer;

/// The size of a page without the parameter `limit`.
const LIMIT_DEFAULT: usize = 100;

impl Call<'_> {
    pub(super) async fn list(&self, kind: Kind) -> Result<Answer, Error> {
        let (limit, is_reversed, ledger) = (self.limit()?, self.is_reversed()?, &self.sawtooth.ledger);
        if self.parameter("id").is_some() {
            return Err(Error::IdFilterNotSupported);
        }
        let head = match self.head().await? {
            Some(head) => head,
            None => ledger.head().await?,
        };
        // Block 0 has no batch.
        let (lowest, start) = (u64::from(kind != Kind::Block), self.start(kind, head).await?);
        let (first, last) = if is_reversed { (lowest, head.number) } else { (head.number, lowest) };
        let query = Blocks { first: start.map_or(first, |(number, _)| number), last, limit: limit as u64 + 1 };
        let blocks =
            if head.number < lowest { Page { items: Vec::new(), is_last: true } } else { ledger.ask(&query).await?.1 };

        let in_order = |block| {
            let mut items = Item::all(kind, block);
            if is_reversed {
                items.reverse();
            }
            items
        };
        let start = start.and_then(|(_, id)| id);
        let items = blocks.items.iter().flat_map(in_order).skip_while(|item| start.is_some_and(|id| item.id() != id));
        let page = Page { items: items.collect(), is_last: blocks.is_last };
        self.page(head, page, &format!("head={}&", head.id), Item::position, Item::json)
    }

    /// Without the parameter `head`, each page shows the latest state: an earlier one takes a pass over all addresses.
    pub(super) async fn list_state(&self) -> Result<Answer, Error> {
        let (limit, is_reversed) = (self.limit()? as u64 + 1, self.is_reversed()?);
        let address = self.parameter("address").unwrap_or_default();
        let prefix = Prefix::parse(address).ok_or(Error::AddressNotValid)?;
        let start =
            self.parameter("start").map(|start| Address::parse(start).ok_or(Error::StartNotValid)).transpose()?;
        let asked = self.head().await?;
        let query = Entries { prefix, start, is_reversed, limit, block: asked.map(|head| head.number) };
        let (latest, page) = self.sawtooth.ledger.ask(&query).await?;
        let selection =
            format!("{}address={address}&", asked.map(|head| format!("head={}&", head.id)).unwrap_or_default());
        self.page(asked.unwrap_or(latest), page, &selection, |entry| entry.address.to_string(), json::entry)
    }

    /// Unless the list ends, the last item begins the next page. `selection` has the parameters that stay the same.
    fn page<T>(
        &self,
        head: Head,
        Page { items, is_last }: Page<T>,
        selection: &str,
        position: fn(&T) -> String,
        render: fn(&T) -> Value,
    ) -> Result<Answer, Error> {
        let limit = self.limit()?;
        let (shown, rest) = items.split_at(limit.min(items.len().saturating_sub(usize::from(!is_last))));
        let mut paging = json!({"limit": limit});
        if let Some(start) = self.parameter("start") {
            paging["start"] = start.into();
        }
        if let Some(next) = rest.first().map(position) {
            let (base, path, reverse) =
                (self.base_url, self.request.path, if self.is_reversed()? { "&reverse" } else { "" });
            paging["next"] = format!("{base}{path}?{selection}start={next}&limit={limit}{reverse}").into();
            paging["next_position"] = next.into();
        }
        Ok(self.ok(
            json!({"data": shown.iter().map(render).collect::<Value>(), "head": head.id.to_string(), "paging": paging}),
        ))
    }

    /// The number of the block that the parameter `start` names, and the ID if it is one.
    async fn start(&self, kind: Kind, head: Head) -> Result<Option<(u64, Option<Id>)>, Error> {
        let Some(start) = self.parameter("start") else { return Ok(None) };
        let id = Id::parse(start);
        let number = match id {
            Some(id) => self.sawtooth.ledger.find(kind, &[id]).await?.pop().flatten(),
            None => start
                .strip_prefix("0x")
                .filter(|_| kind == Kind::Block)
                .and_then(|hex| u64::from_str_radix(hex, 16).ok()),
        };
        Ok(Some((number.filter(|number| *number <= head.number).ok_or(Error::StartNotValid)?, id)))
    }

    fn limit(&self) -> Result<usize, Error> {
        let Some(limit) = self.parameter("limit") else { return Ok(LIMIT_DEFAULT) };
        limit.parse().ok().filter(|limit| *limit > 0).map(|limit| LISTED_MAX.min(limit)).ok_or(Error::LimitNotValid)
    }

    fn is_reversed(&self) -> Result<bool, Error> {
        match self.parameter("reverse").map(str::to_ascii_lowercase).as_deref() {
            None | Some("false") => Ok(false),
            Some("" | "true") => Ok(true),
            Some(_) => Err(Error::ReverseNotValid),
        }
    }
}
