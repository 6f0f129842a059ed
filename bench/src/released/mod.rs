//! The released items that cannot grow, as thin conversions to and from the types that can.
//!
//! Each is re-exported at its released path. Nothing else in this crate uses them.

/// Converts between a released struct and its growing twin. Fields that only the twin has get their
/// defaults, and are dropped on the way back.
macro_rules! twins {
    (
        $released:ident, $twin:ident, copied: [$($copied:ident),*],
        lists: [$($list:ident),*], options: [$($option:ident),*]
    ) => {
        impl $released {
            #[allow(clippy::needless_update, reason = "a twin may have no other field yet")]
            pub(super) fn grown(self) -> $twin {
                $twin {
                    $($copied: self.$copied,)*
                    $($list: self.$list.into_iter().map(|it| it.grown()).collect(),)*
                    $($option: self.$option.map(|it| it.grown()),)*
                    ..$twin::default()
                }
            }
        }

        impl $twin {
            pub(crate) fn released(self) -> $released {
                $released {
                    $($copied: self.$copied,)*
                    $($list: self.$list.into_iter().map(|it| it.released()).collect(),)*
                    $($option: self.$option.map(|it| it.released()),)*
                }
            }
        }
    };
}

pub mod report;
pub mod result;
pub mod run;
pub mod scenario;
