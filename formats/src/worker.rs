//! The protocol of the registry's child process: one line of JSON for each job and each result.

use std::io::{self, BufRead, Write};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::{Codec, Result, Source};

/// The codecs that are kept. The records of a topic have few schemas, for keys and for values.
const CODECS_KEPT: usize = 8;

#[derive(Deserialize)]
struct Job {
    task: String,
    schemas: Vec<Source>,
    /// A record in Base64, the name of a form, or switches with commas between them.
    data: String,
}

/// Answers the jobs of `input` until it ends, and calls `before_job` before each.
pub fn serve(
    input: &mut dyn BufRead,
    output: &mut dyn Write,
    before_job: &mut dyn FnMut(),
) -> io::Result<()> {
    let mut codecs = Vec::new();
    for line in input.lines() {
        let line = line?;
        before_job();
        let job = serde_json::from_str(&line).map_err(|error| error.to_string());
        let result = job.and_then(|job| run(&job, &mut codecs));
        let result = result.unwrap_or_else(|error| json!({ "error": error }));
        output.write_all(format!("{result}\n").as_bytes())?;
        output.flush()?;
    }
    Ok(())
}

fn run(job: &Job, codecs: &mut Vec<(Source, Codec)>) -> Result<Value> {
    match (job.task.as_str(), &job.schemas[..]) {
        ("identify", [schema]) => {
            let it = schema.identify()?;
            Ok(json!({ "canonical": it.canonical, "text": it.text, "words": it.words }))
        }
        ("normalize", [schema]) => Ok(json!({ "text": schema.normalize()? })),
        ("format", [schema]) => Ok(json!({ "text": schema.formatted(&job.data)? })),
        ("validate", [schema]) if job.data.split(',').any(|it| it == "skip-defaults") => {
            schema.validate_without_defaults().map(|()| json!({}))
        }
        ("validate", [schema]) => schema.validate().map(|()| json!({})),
        ("compare", [reader, writer]) => {
            let is_lenient = job.data.split(',').any(|it| it == "lenient");
            Ok(json!({ "problems": reader.problems_reading(writer, is_lenient)? }))
        }
        ("fields", [schema]) => Ok(json!({ "words": crate::fields::of(schema)? })),
        ("decode", [schema]) => {
            let record = BASE64_STANDARD.decode(&job.data).map_err(|error| error.to_string())?;
            let at = match codecs.iter().position(|it| it.0 == *schema) {
                Some(at) => at,
                None => {
                    codecs.truncate(CODECS_KEPT - 1);
                    codecs.insert(0, (schema.clone(), Codec::for_reading(schema)?));
                    0
                }
            };
            Ok(json!({ "text": codecs[at].1.decode(&record)? }))
        }
        (task, _) => Err(format!("{task} is no task for these schemas")),
    }
}
