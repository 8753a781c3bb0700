//! Line charts as paths of SVG. The newest point is at the right edge.

use std::fmt::Write as _;

use super::samples::{POINTS_MAX, Point, Samples};

pub struct Chart {
    /// The value at the upper edge. The lower edge is zero.
    pub top: u64,
    /// One path for each series.
    pub lines: Vec<String>,
    /// Vertical lines where the leader has changed.
    pub elections: String,
}

impl Chart {
    /// The `viewBox` of the paths.
    pub fn view_box(&self) -> String {
        format!("0 0 {} {HEIGHT}", POINTS_MAX - 1)
    }

    pub fn new(samples: &Samples, series: &[fn(&Point) -> Option<f64>]) -> Self {
        let points = || (POINTS_MAX - samples.points.len()..).zip(&samples.points);
        let values = series.iter().flat_map(|value| samples.points.iter().filter_map(value));
        let top = round_up(largest_usual(values.collect()));
        let line = |value: &fn(&Point) -> Option<f64>| {
            let (mut path, mut is_joined) = (String::new(), false);
            for (x, point) in points() {
                if let Some(y) = value(point).map(|value| HEIGHT * (1.0 - value / top as f64).max(0.0)) {
                    // A line of length zero shows a single point as a dot.
                    let _ = if is_joined { write!(path, "L{x} {y:.1}") } else { write!(path, "M{x} {y:.1}h0") };
                }
                is_joined = value(point).is_some();
            }
            path
        };
        let elections = points().filter(|(_, point)| point.has_new_leader).map(|(x, _)| format!("M{x} 0V{HEIGHT}"));
        Self { top, lines: series.iter().map(line).collect(), elections: elections.collect() }
    }
}

/// The largest value without outliers, which end at the upper edge. A node that returns acknowledges blocks after seconds, and that
/// would flatten all other points.
fn largest_usual(mut values: Vec<f64>) -> f64 {
    values.retain(|value| *value > 0.0);
    values.sort_by(f64::total_cmp);
    let limit = values.get(values.len() * 9 / 10).map_or(0.0, |high| 4.0 * high);
    values.into_iter().rfind(|value| *value <= limit).unwrap_or_default()
}

/// The next of 1, 2, 5, 10, 20 and so on, so that the scale rarely changes.
fn round_up(value: f64) -> u64 {
    let mut steps = (0..18).flat_map(|power| [1, 2, 5].map(|step| step * 10_u64.pow(power)));
    steps.find(|step| *step as f64 >= value).unwrap_or(u64::MAX)
}

const HEIGHT: f64 = 100.0;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outliers_do_not_set_the_scale() {
        assert_eq!(largest_usual([&[4.0; 30][..], &[9.0, 8_000.0]].concat()), 9.0);
        assert_eq!([vec![], vec![0.0, 0.0, 900.0]].map(largest_usual), [0.0, 900.0]);
    }

    #[test]
    fn lines_end_at_the_right_and_keep_their_gaps() {
        let mut samples = Samples::default();
        let point = |rate: Option<f64>| Point { rate, has_new_leader: rate.is_none(), ..Point::default() };
        samples.points.extend([Some(0.0), Some(150.0), None, Some(100.0)].map(point));
        let chart = Chart::new(&samples, &[|point| point.rate]);
        assert_eq!((chart.top, &*chart.elections), (200, "M58 0V100"));
        assert_eq!(chart.lines, ["M56 100.0h0L57 25.0M59 50.0h0"]);
    }
}
