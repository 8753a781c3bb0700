//! Reads single metrics of a node, for what its status lacks.

use std::time::Duration;

use synod_client::{Client, Request};
use synod_types::NodeId;
use tokio::time::timeout;

/// Whether the last use of the bucket of `node` has failed; `None` if the node does not say.
pub async fn is_archive_failing(client: &Client, node: NodeId) -> Option<bool> {
    let metrics = fetch(client, node).await?;
    // Releases without buckets lack this metric.
    Some(value(&metrics, "synod_archive_failing") == Some(1))
}

/// The time of `node` in seconds since 1970; `None` if the node does not say.
pub async fn clock_seconds(client: &Client, node: NodeId) -> Option<u64> {
    value(&fetch(client, node).await?, "synod_clock_timestamp_seconds")
}

async fn fetch(client: &Client, node: NodeId) -> Option<String> {
    let request = Request::get("/node/metrics");
    let Ok(Ok(response)) = timeout(METRICS_WAIT_MAX, client.send_to(node, &request)).await else { return None };
    response.is_success().then(|| String::from_utf8_lossy(&response.body).into_owned())
}

/// The value of a metric without labels, in the text format of Prometheus.
fn value(metrics: &str, name: &str) -> Option<u64> {
    let mut samples = metrics.lines().filter_map(|line| line.split_once(' '));
    let (_, value) = samples.find(|(sample, _)| *sample == name)?;
    value.parse().ok()
}

/// How long a command waits for the metrics of a node, which include those of a worker that may hang.
const METRICS_WAIT_MAX: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_sample_with_the_whole_name_counts() {
        let metrics = "# HELP failing 1 while it fails\nfailing_total 7\nfailing 0\n";
        assert_eq!([value(metrics, "failing"), value(metrics, "fail")], [Some(0), None]);
    }
}
