//! Lists of CPUs in the kernel's syntax, such as `2-5,8`, as `millrace.cpu.list` takes them.

use std::{collections::BTreeSet, fmt};

use crate::limits::CPUS_MAX;

/// A set of CPU numbers. It prints in the syntax that it is parsed from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CpuList(Vec<usize>);

impl CpuList {
    /// Parses numbers and ranges separated by commas. The error is the reason alone.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut cpus = BTreeSet::new();
        for item in text.split(',').map(str::trim) {
            let number = |digits: &str| {
                let is_plain = digits.bytes().all(|byte| byte.is_ascii_digit());
                let number = digits.parse::<usize>().ok().filter(|_| is_plain);
                number.ok_or_else(|| format!("'{item}' is not a CPU number or a range"))
            };
            let (first, last) = item.split_once('-').unwrap_or((item, item));
            let (first, last) = (number(first)?, number(last)?);
            if first > last {
                return Err(format!("the range {item} ends before it starts"));
            }
            if last >= CPUS_MAX {
                return Err(format!("CPU {last} is above the maximum of {}", CPUS_MAX - 1));
            }
            cpus.extend(first..=last);
        }
        Ok(cpus.into_iter().collect())
    }

    /// The CPU numbers in ascending order, each once.
    #[must_use]
    pub fn as_slice(&self) -> &[usize] {
        &self.0
    }
}

impl FromIterator<usize> for CpuList {
    fn from_iter<I: IntoIterator<Item = usize>>(cpus: I) -> Self {
        Self(BTreeSet::from_iter(cpus).into_iter().collect())
    }
}

impl fmt::Display for CpuList {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ranges = self.0.chunk_by(|cpu, next| cpu + 1 == *next).map(|run| match run {
            [first, .., last] => format!("{first}-{last}"),
            _ => run[0].to_string(),
        });
        out.write_str(&ranges.collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_ranges_may_overlap_and_come_in_any_order() {
        let cpus = CpuList::parse("8, 2-5,4,1023").expect("valid");
        assert_eq!(cpus.as_slice(), [2, 3, 4, 5, 8, 1_023]);
        assert_eq!(cpus.to_string(), "2-5,8,1023");
    }

    #[test]
    fn an_invalid_list_is_rejected_with_the_item_at_fault() {
        for item in ["", "two", "-1", "1-", "1-2-3", "+1", "0-7:2", "0 1", "99999999999999999999"] {
            let reason = CpuList::parse(&format!("0,{item}")).expect_err(item);
            assert_eq!(reason, format!("'{item}' is not a CPU number or a range"));
        }
        assert_eq!(CpuList::parse("5-2"), Err("the range 5-2 ends before it starts".into()));
        assert_eq!(CpuList::parse("0-1024"), Err("CPU 1024 is above the maximum of 1023".into()));
    }
}
