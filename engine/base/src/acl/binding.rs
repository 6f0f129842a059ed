//! One ACL and its parts, with the numbers that Kafka gives them.

use std::{fmt, sync::Arc};

use crate::limits::ACL_TEXT_BYTES_MAX;

/// The name of the only resource of type [`ResourceType::Cluster`].
pub const CLUSTER_NAME: &str = "kafka-cluster";

/// Stands for every resource of a type, every user or every host.
pub const WILDCARD: &str = "*";

macro_rules! numbered {
    ($(#[$doc:meta])* $name:ident { $($variant:ident = $code:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $(#[doc = concat!("Kafka's `", stringify!($variant), "`.")] $variant = $code,)*
        }

        impl $name {
            /// Every value, by ascending number.
            pub const VALUES: &[Self] = &[$(Self::$variant,)*];

            /// Its number in the protocol and in the metadata log.
            #[must_use]
            pub const fn code(self) -> i8 {
                self as i8
            }

            /// The value with this number.
            #[must_use]
            pub fn from_code(code: i8) -> Option<Self> {
                Self::VALUES.iter().copied().find(|value| value.code() == code)
            }

            /// Its name as `kafka-acls.sh` takes it.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => stringify!($variant),)*
                }
            }
        }
    };
}

numbered! {
    /// What an ACL protects.
    ResourceType {
        Topic = 2,
        Group = 3,
        Cluster = 4,
        TransactionalId = 5,
        DelegationToken = 6,
        User = 7,
    }
}

numbered! {
    /// How the name in an ACL is compared with a resource's.
    PatternType {
        Literal = 3,
        Prefixed = 4,
    }
}

numbered! {
    /// What a client does to a resource.
    Operation {
        All = 2,
        Read = 3,
        Write = 4,
        Create = 5,
        Delete = 6,
        Alter = 7,
        Describe = 8,
        ClusterAction = 9,
        DescribeConfigs = 10,
        AlterConfigs = 11,
        IdempotentWrite = 12,
        CreateTokens = 13,
        DescribeTokens = 14,
        TwoPhaseCommit = 15,
    }
}

numbered! {
    /// Whether an ACL allows or denies.
    PermissionType {
        Deny = 2,
        Allow = 3,
    }
}

impl ResourceType {
    /// The resource of this type with that name.
    #[must_use]
    pub const fn named(self, name: &str) -> Resource<'_> {
        Resource { kind: self, name }
    }

    /// The operations that apply to resources of this type.
    #[must_use]
    pub const fn operations(self) -> &'static [Operation] {
        use Operation::{
            Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe,
            DescribeConfigs, DescribeTokens, IdempotentWrite, Read, TwoPhaseCommit, Write,
        };
        match self {
            Self::Topic => {
                &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
            }
            Self::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
            Self::Cluster => &[
                Create,
                Alter,
                Describe,
                ClusterAction,
                DescribeConfigs,
                AlterConfigs,
                IdempotentWrite,
            ],
            Self::TransactionalId => &[Write, Describe, TwoPhaseCommit],
            Self::DelegationToken => &[Describe],
            Self::User => &[CreateTokens, DescribeTokens],
        }
    }
}

/// What a request names. It need not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Resource<'a> {
    /// Its type.
    pub kind: ResourceType,
    /// Its name.
    pub name: &'a str,
}

impl Resource<'_> {
    /// The cluster.
    pub const CLUSTER: Resource<'static> = ResourceType::Cluster.named(CLUSTER_NAME);
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}:{}", self.kind.name(), self.name)
    }
}

/// Who is allowed or denied what. Entries sort by their principal first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// `User:NAME`, or `User:*` for all users.
    pub principal: Arc<str>,
    /// The client's IP address, a subnet in CIDR notation, or `*` for all.
    pub host: Arc<str>,
    /// The operation.
    pub operation: Operation,
    /// Whether it is allowed or denied.
    pub permission: PermissionType,
}

/// An [`Entry`] for the resources that match a pattern.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// The type of the resources.
    pub kind: ResourceType,
    /// Whether `name` is a whole name or a prefix.
    pub pattern: PatternType,
    /// The name or the prefix. The literal name `*` matches all.
    pub name: Arc<str>,
    /// What applies to them.
    pub entry: Entry,
}

impl Acl {
    /// Checks that it can be stored.
    ///
    /// # Errors
    /// A sentence for the client.
    pub fn check(&self) -> Result<(), String> {
        if self.texts().iter().any(|text| text.len() > ACL_TEXT_BYTES_MAX) {
            let most = ACL_TEXT_BYTES_MAX;
            return Err(format!("A resource name, principal or host has at most {most} bytes."));
        }
        if self.kind == ResourceType::Cluster && &*self.name != CLUSTER_NAME {
            return Err(format!("The cluster resource must be named {CLUSTER_NAME}."));
        }
        if self.name.is_empty() {
            return Err("The resource name is empty.".to_owned());
        }
        if !self.entry.principal.contains(':') {
            return Err("The principal needs a type and a name, as in User:alice.".to_owned());
        }
        Ok(())
    }

    /// Its resource name, principal and host.
    pub fn texts(&self) -> [&str; 3] {
        [&self.name, &self.entry.principal, &self.entry.host]
    }

    pub fn text_bytes(&self) -> usize {
        self.texts().into_iter().map(str::len).sum()
    }
}
