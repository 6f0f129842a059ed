//! What is limited, and to how much.

/// What a quota limits. The number is the one in the metadata log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Key {
    /// `producer_byte_rate`: bytes of Produce requests per second.
    ProducerByteRate = 0,
    /// `consumer_byte_rate`: bytes of answers to Fetch per second.
    ConsumerByteRate = 1,
    /// `request_percentage`: time that is spent on requests, in percent of one core.
    RequestPercentage = 2,
    /// `controller_mutation_rate`: partitions made and deleted per second.
    ControllerMutationRate = 3,
    /// `connection_creation_rate`: connections per second, of an address.
    ConnectionCreationRate = 4,
}

/// Which numbers a key takes.
enum Range {
    /// Any above 0.
    Any,
    /// Whole ones up to this, which is of that type.
    Whole(f64, &'static str),
}

impl Key {
    /// All keys, by number.
    pub(crate) const ALL: [Self; 5] = [
        Self::ProducerByteRate,
        Self::ConsumerByteRate,
        Self::RequestPercentage,
        Self::ControllerMutationRate,
        Self::ConnectionCreationRate,
    ];

    /// Kafka's name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::ProducerByteRate => "producer_byte_rate",
            Self::ConsumerByteRate => "consumer_byte_rate",
            Self::RequestPercentage => "request_percentage",
            Self::ControllerMutationRate => "controller_mutation_rate",
            Self::ConnectionCreationRate => "connection_creation_rate",
        }
    }

    /// The key of this name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|key| key.name() == name)
    }

    /// The number in the metadata log.
    pub(crate) fn number(self) -> u8 {
        self as u8
    }

    /// Whether it is set for addresses, and not for users and client ids.
    #[must_use]
    pub fn is_of_addresses(self) -> bool {
        self == Self::ConnectionCreationRate
    }

    /// Whether the quota may be `value`. The error is Kafka's line for a request that is invalid.
    pub fn check(self, value: f64) -> Result<(), String> {
        let name = self.name();
        // What is no number is refused as well; Kafka takes it, and limits nothing then.
        if value.is_nan() || value <= 0.0 {
            return Err(format!("Quota {name} must be greater than 0"));
        }
        match self.range() {
            Range::Whole(most, kind) if value > most => {
                Err(format!("Proposed value for {name} is too large for {kind}."))
            }
            Range::Whole(..) if (value % 1.0).abs() > 1e-6 => {
                Err(format!("{name} cannot be a fractional value."))
            }
            Range::Whole(..) | Range::Any => Ok(()),
        }
    }

    fn range(self) -> Range {
        match self {
            // The doubles next to the largest numbers of Java's types.
            Self::ProducerByteRate | Self::ConsumerByteRate => {
                Range::Whole(9_223_372_036_854_775_808.0, "a LONG")
            }
            Self::ConnectionCreationRate => Range::Whole(f64::from(i32::MAX), "an INT"),
            Self::RequestPercentage | Self::ControllerMutationRate => Range::Any,
        }
    }
}

/// The quotas of one entity.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Values([Option<f64>; Key::ALL.len()]);

impl Values {
    /// The quota of a key, if it has one.
    pub(crate) fn get(&self, key: Key) -> Option<f64> {
        self.0[usize::from(key.number())]
    }

    /// Sets the quota of a key, or takes it away.
    pub(crate) fn set(&mut self, key: Key, value: Option<f64>) {
        self.0[usize::from(key.number())] = value;
    }

    /// Whether there is none.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.iter().all(Option::is_none)
    }

    /// All that are set, by their keys' numbers.
    pub fn iter(&self) -> impl Iterator<Item = (Key, f64)> {
        Key::ALL.into_iter().filter_map(|key| Some((key, self.get(key)?)))
    }
}
