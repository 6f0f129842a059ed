//! The encoding of ACLs.

use std::sync::Arc;

use super::decoder::{Decoder, put_text};
use crate::{
    acl::{Acl, Entry, Operation, PatternType, PermissionType, ResourceType},
    limits::ACL_TEXT_BYTES_MAX,
};

pub(super) fn put(out: &mut Vec<u8>, acl: &Acl) {
    assert!(acl.check().is_ok(), "a record that cannot be read back would stop startup");
    let Entry { operation, permission, .. } = acl.entry;
    let codes = [acl.kind.code(), acl.pattern.code(), operation.code(), permission.code()];
    out.extend(codes.map(i8::cast_unsigned));
    acl.texts().into_iter().for_each(|text| put_text(out, text));
}

pub(super) fn take(rest: &mut Decoder<'_>) -> Result<Acl, String> {
    let kind = rest.code("resource type", ResourceType::from_code)?;
    let pattern = rest.code("pattern type", PatternType::from_code)?;
    let operation = rest.code("operation", Operation::from_code)?;
    let permission = rest.code("permission type", PermissionType::from_code)?;
    let mut text = || rest.text(ACL_TEXT_BYTES_MAX).map(Arc::from);
    let (name, principal, host) = (text()?, text()?, text()?);
    let acl = Acl { kind, pattern, name, entry: Entry { principal, host, operation, permission } };
    acl.check().map(|()| acl)
}
