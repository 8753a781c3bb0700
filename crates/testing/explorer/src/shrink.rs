//! Shortens a failing sequence (delta debugging: Zeller and Hildebrandt, 2002).

/// Leaves out parts of `items` for as long as the rest `fails`. In the end, no single item can be left out.
pub fn shrink<T: Clone>(mut items: Vec<T>, mut fails: impl FnMut(&[T]) -> bool) -> Vec<T> {
    let mut part = items.len().div_ceil(2);
    while part > 0 {
        let before = items.len();
        let mut start = 0;
        while start < items.len() {
            let end = items.len().min(start + part);
            let rest = [&items[..start], &items[end..]].concat();
            if fails(&rest) {
                items = rest;
            } else {
                start = end;
            }
        }
        // Leaving out one item may have made another one unnecessary.
        if part > 1 || items.len() == before {
            part /= 2;
        }
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_causes_remain() {
        let fails = |items: &[u32]| [3, 17, 38].iter().all(|cause| items.contains(cause));
        assert_eq!(shrink((0..40).collect(), fails), [3, 17, 38]);
    }

    #[test]
    fn a_failure_without_a_cause_leaves_nothing() {
        assert!(shrink(vec![1, 2, 3], |_| true).is_empty());
    }
}
