//! Schemas from local files, for a load on a cluster without a registry.

use millrace_engine::text::has_extension;
use millrace_formats::{Codec, Source};

/// The extensions of files, with their types.
const TYPES: [(&str, &str); 3] = [("avsc", "AVRO"), ("proto", "PROTOBUF"), ("json", "JSON")];

/// The codec of the first of `files`, which uses the later ones. Each is a path and a text.
pub(super) fn codec(files: &[(String, String)], message: Option<&str>) -> Result<Codec, String> {
    let [(path, text), used @ ..] = files else { return Err("it names no file".to_owned()) };
    let kind = TYPES.iter().find(|it| has_extension(path, it.0)).map(|it| it.1).ok_or(
        "the file's name must end in .avsc for Avro, .proto for Protobuf or .json for JSON Schema",
    )?;
    let mut source = Source::new(kind, text);
    for (path, text) in used.iter().rev() {
        source.import(path, text);
        // An import or a $ref may start in any directory of the path. Avro has no such names.
        for (at, _) in path.match_indices('/').filter(|_| kind != "AVRO") {
            source.import(&path[at + 1..], text);
        }
    }
    Codec::for_writing(&source, message).map_err(|why| {
        let advice = match kind {
            _ if why.contains("reference") => "; name each file that it uses after a comma",
            "JSON" => "; a .json file is a JSON Schema, and Avro needs .avsc",
            _ => "",
        };
        why + advice
    })
}
