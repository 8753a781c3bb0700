//! The report of a run, as JSON or as a table.

use serde::Serialize;

use crate::stats::{Percentiles, Tally};

/// The result of a run. Programs rely on the field names.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Report {
    /// The workload.
    pub workload: String,
    /// The number of correct responses, in transactions (for read benchmarks: reads).
    pub transactions: u64,
    /// The number of wrong or lost responses.
    pub errors: u64,
    /// Transactions per second.
    pub committed_per_s: f64,
    /// The latency until a quorum committed.
    pub quorum_commit_ms: Percentiles,
    /// The latency until all nodes committed.
    pub all_commit_ms: Percentiles,
    /// The CPU time during the measurement.
    pub cpu_s: CpuSeconds,
    /// For a replay: each block.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocks: Option<Vec<BlockReport>>,
}

/// CPU seconds.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CpuSeconds {
    /// Per node; null for remote nodes.
    pub nodes: Vec<Option<f64>>,
    /// The load generator's.
    pub client: f64,
}

/// The result of a replayed block.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct BlockReport {
    /// The block number on Ethereum mainnet.
    pub number: u64,
    /// How many transactions it holds.
    pub transactions: u64,
    /// Whether the gas used matches the header.
    pub gas_used_ok: bool,
    /// Whether the logs bloom matches the header.
    pub logs_bloom_ok: bool,
    /// Whether the receipts root matches the header; null for blocks whose receipts contain state roots.
    pub receipts_root_ok: Option<bool>,
    /// The number of uncles that the file lists only by hash. Their miners are unknown and get no reward.
    pub unpaid_uncles: usize,
    /// Transactions per second.
    pub committed_per_s: f64,
}

impl BlockReport {
    /// Whether all comparable values match.
    pub fn is_right(&self) -> bool {
        self.gas_used_ok && self.logs_bloom_ok && self.receipts_root_ok != Some(false)
    }

    fn line(&self) -> String {
        let word = |ok| if ok { "equal" } else { "DIFFERS" };
        let root = self.receipts_root_ok.map_or("no root then", word);
        format!(
            "{:>8}  {:>12}  {:>8}  {:>10}  {:>13}  {:>7.0}/s\n",
            self.number,
            self.transactions,
            word(self.gas_used_ok),
            word(self.logs_bloom_ok),
            root,
            self.committed_per_s
        )
    }
}

impl Report {
    /// The report of `tally` over `seconds`.
    pub(crate) fn new(workload: &str, tally: &Tally, seconds: f64, cpu: (Vec<Option<f64>>, f64)) -> Self {
        Self {
            workload: workload.into(),
            transactions: tally.transactions,
            errors: tally.errors,
            committed_per_s: per_second(tally.transactions, seconds),
            quorum_commit_ms: tally.quorum.percentiles(),
            all_commit_ms: tally.all.percentiles(),
            cpu_s: CpuSeconds { nodes: cpu.0, client: cpu.1 },
            blocks: None,
        }
    }

    /// Whether all responses were correct.
    pub fn is_right(&self) -> bool {
        self.errors == 0 && self.blocks.iter().flatten().all(BlockReport::is_right)
    }

    /// The report as text.
    pub fn table(&self) -> String {
        let latency = |of: Percentiles| match (of.p50, of.p99, of.max) {
            (Some(p50), Some(p99), Some(max)) => format!("p50 {p50:.1} ms, p99 {p99:.1} ms, max {max:.1} ms"),
            _ => "not measured".into(),
        };
        let node = |seconds: &Option<f64>| seconds.map_or("?".into(), |seconds| format!("{seconds:.2}"));
        let nodes = self.cpu_s.nodes.iter().map(node).collect::<Vec<_>>().join(" ");
        let mut text = format!(
            "workload          {}\ntransactions      {}\nerrors            {}\ncommitted         {:.0}/s\n\
             quorum commit     {}\nall nodes commit  {}\nCPU seconds       nodes {nodes}, client {:.2}\n",
            self.workload,
            self.transactions,
            self.errors,
            self.committed_per_s,
            latency(self.quorum_commit_ms),
            latency(self.all_commit_ms),
            self.cpu_s.client,
        );
        if let Some(blocks) = &self.blocks {
            text += "\n   block  transactions  gas used  logs bloom  receipts root  committed\n";
            blocks.iter().for_each(|block| text += &block.line());
            if blocks.iter().any(|block| block.unpaid_uncles > 0) {
                text += "\nRewards for uncles are omitted if a file lists only their hashes:\n";
            }
            for block in blocks.iter().filter(|block| block.unpaid_uncles > 0) {
                text += &format!("{:>8}  {} omitted\n", block.number, block.unpaid_uncles);
            }
        }
        text
    }
}

/// A rate, to one decimal; zero if no time passed.
#[expect(clippy::cast_precision_loss, reason = "counts of transactions are far below 2^52")]
pub(crate) fn per_second(count: u64, seconds: f64) -> f64 {
    if seconds > 0.0 { (count as f64 / seconds * 10.0).round() / 10.0 } else { 0.0 }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, Instant};

    use super::*;

    fn report() -> Report {
        let mut tally = Tally::new();
        tally.right(Duration::from_millis(2), 10, Instant::now());
        Report::new("log", &tally, 2.0, (vec![Some(1.5), None], 0.25))
    }

    fn block(root: Option<bool>) -> BlockReport {
        BlockReport {
            number: 4_864_590,
            transactions: 195,
            gas_used_ok: true,
            logs_bloom_ok: true,
            receipts_root_ok: root,
            unpaid_uncles: 0,
            committed_per_s: 10.0,
        }
    }

    #[test]
    fn the_json_has_exactly_the_documented_fields() {
        let json = serde_json::to_string(&report()).unwrap();
        assert_eq!(
            json,
            r#"{"workload":"log","transactions":10,"errors":0,"committed_per_s":5.0,"quorum_commit_ms":{"p50":2.0,"p99":2.0,"max":2.0},"all_commit_ms":{"p50":null,"p99":null,"max":null},"cpu_s":{"nodes":[1.5,null],"client":0.25}}"#
        );
        let json = serde_json::to_string(&block(Some(true))).unwrap();
        assert_eq!(
            json,
            r#"{"number":4864590,"transactions":195,"gas_used_ok":true,"logs_bloom_ok":true,"receipts_root_ok":true,"unpaid_uncles":0,"committed_per_s":10.0}"#
        );
    }

    #[test]
    fn runs_succeed_only_without_errors_and_with_equal_blocks() {
        let mut report = report();
        assert!(report.is_right());
        report.blocks = Some(vec![block(None), block(Some(true))]);
        assert!(report.is_right());
        report.blocks = Some(vec![block(Some(false))]);
        assert!(!report.is_right());
        report.blocks = None;
        report.errors = 1;
        assert!(!report.is_right());
    }

    #[test]
    fn the_table_marks_missing_measurements() {
        let table = report().table();
        assert!(table.contains("committed         5/s\n"), "{table}");
        assert!(table.contains("all nodes commit  not measured\n"), "{table}");
        assert!(table.contains("nodes 1.50 ?, client 0.25"), "{table}");

        let mut report = report();
        report.blocks = Some(vec![block(None)]);
        assert!(!report.table().contains("omitted"));
        report.blocks = Some(vec![block(None), BlockReport { unpaid_uncles: 2, ..block(None) }]);
        assert!(report.table().ends_with("hashes:\n 4864590  2 omitted\n"), "{}", report.table());
    }
}
