//! Workers as the pods of a Job, reached with `kubectl attach`.
//!
//! A worker is the first process of its container, so the pod ends with the connection. Kubernetes
//! then removes the Job, even if this process was killed.

use std::{
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use millrace_base::text::escape_controls;
use millrace_client::error::{ClientError, Result};
use serde_json::{Value, json};

use super::{
    GoOn, Host, HostOptions, interrupted,
    tool::{self, Call},
};
use crate::{cache, payload::new_run};

/// The time for scheduling the pods, which may need a new node, and for pulling the image.
const START_LIMIT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Ends the Job of a killed benchmark if its pods never start.
const LIFETIME_S: u32 = 7 * 86_400;

/// A worker ends at once, unless it leads a load and still has to delete its topics.
const GRACE_S: u32 = 25;

/// The states of a container that waiting does not cure.
const STUCK: [&str; 4] =
    ["ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName", "CreateContainerConfigError"];

/// A Job, which is deleted with this value.
#[derive(Debug)]
pub(super) struct Job {
    kubectl: String,
    name: String,
}

impl Job {
    pub(crate) fn create(options: &HostOptions, count: u16, go_on: GoOn<'_>) -> Result<Self> {
        let (kubectl, name) = (&options.kubectl, format!("millrace-bench-{:08x}", new_run()));
        let mut text = manifest(options, &name, count).to_string();
        if let Some(patch) = &options.job_patch {
            let file = format!("--patch-file={}", patch.display());
            text =
                run(kubectl, &["patch", "--local", "--filename=-", "-ojson", &file], &text, go_on)?;
            let patched: Value = serde_json::from_str(&text).unwrap_or_default();
            if patched["metadata"]["name"] != name || !patched["metadata"]["namespace"].is_null() {
                return Err(ClientError::invalid(
                    "--job-patch cannot set a name or a namespace; pass the namespace in --kubectl",
                ));
            }
        }
        // An interrupted call could leave a Job that nothing deletes.
        run(kubectl, &["create", "--filename=-"], &text, &|| true)?;
        Ok(Self { kubectl: kubectl.clone(), name })
    }

    /// Attaches to each of `count` pods as soon as it runs. Returns them with their addresses.
    pub(crate) fn attach(&self, count: usize, go_on: GoOn<'_>) -> Result<Vec<(Arc<Host>, String)>> {
        let (mut hosts, began) = (Vec::<(Arc<Host>, String)>::new(), Instant::now());
        let selector = format!("--selector=job-name={}", self.name);
        while hosts.len() < count {
            thread::sleep(POLL_INTERVAL);
            if !go_on() {
                return Err(interrupted());
            }
            if began.elapsed() > START_LIMIT {
                return Err(self.timed_out(hosts.len()));
            }
            let pods = run(&self.kubectl, &["get", "pods", &selector, "-ojson"], "", go_on)?;
            let pods: Value = serde_json::from_str(&pods).unwrap_or_default();
            for pod in pods["items"].as_array().into_iter().flatten() {
                let id = text(&pod["metadata"]["name"]);
                let name = format!("{}/{id}", text(&pod["spec"]["nodeName"]));
                let failed = |cause| ClientError::invalid(format!("pod {id} cannot run: {cause}"));
                if is_running(pod).map_err(failed)? && hosts.iter().all(|it| it.0.name() != name) {
                    let mut attach = tool::command(&self.kubectl);
                    attach.args(["attach", "--stdin", "--quiet", "--container=worker", &id]);
                    let host = Host::spawn(&name, attach, Arc::default());
                    let host = Arc::new(host.map_err(|error| failed(error.to_string()))?);
                    hosts.push((host, text(&pod["status"]["podIP"])));
                }
            }
        }
        Ok(hosts)
    }

    fn timed_out(&self, running: usize) -> ClientError {
        ClientError::invalid(format!(
            "only {running} pods of the Job {} run after {} s; `kubectl get events` says why",
            self.name,
            START_LIMIT.as_secs()
        ))
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let _expires_by_itself = run(&self.kubectl, &["delete", "job", &self.name], "", &|| true);
    }
}

/// Runs `kubectl` with `input`, and returns its output.
fn run(kubectl: &str, arguments: &[&str], input: &str, go_on: GoOn<'_>) -> Result<String> {
    let mut command = tool::command(kubectl);
    command.args(arguments);
    let output = Call::start(command, input.to_owned()).and_then(|it| it.finish(go_on));
    output.map_err(|cause| ClientError::invalid(format!("kubectl {}: {cause}", arguments[0])))
}

fn text(value: &Value) -> String {
    escape_controls(value.as_str().unwrap_or_default().trim()).into_owned()
}

/// Whether the worker of `pod` runs, or why it never will.
fn is_running(pod: &Value) -> std::result::Result<bool, String> {
    let mut containers = pod["status"]["containerStatuses"].as_array().into_iter().flatten();
    let state =
        containers.find(|it| it["name"] == "worker").map_or(&Value::Null, |it| &it["state"]);
    let stuck = state.get("waiting").filter(|it| STUCK.contains(&text(&it["reason"]).as_str()));
    let rejected = Some(&pod["status"]).filter(|it| it["phase"] == "Failed");
    match state.get("terminated").or(stuck).or(rejected) {
        Some(cause) => Err(format!("{}: {}", text(&cause["reason"]), text(&cause["message"]))),
        None => Ok(state.get("running").is_some()),
    }
}

/// The pods meet the Pod Security Standard `restricted`. A failed pod does not end the others.
fn manifest(options: &HostOptions, name: &str, count: u16) -> Value {
    let mut volumes = vec![json!({"name": "work", "emptyDir": {}})];
    let mut mounts = vec![json!({"name": "work", "mountPath": "/work"})];
    if let Some(secret) = &options.job_secret {
        volumes.push(json!({"name": "client", "secret": {"secretName": secret}}));
        mounts.push(json!({"name": "client", "mountPath": "/client"}));
    }
    let environment = cache::worker_environment().into_iter();
    let container = json!({
        "name": "worker", "image": options.job_image, "stdin": true, "stdinOnce": true,
        "command": ["millrace", "bench", "worker", "--stdio"], "args": options.worker_flags(),
        "env": environment.map(|it| json!({"name": it.0, "value": it.1})).collect::<Value>(),
        "workingDir": "/work", "volumeMounts": mounts,
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": {
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "runAsNonRoot": true,
            "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
        },
    });
    let labels = json!({"app.kubernetes.io/name": "millrace-bench"});
    // An autoscaler would take pods without resource requests for idle ones.
    let annotations = json!({
        "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
        "karpenter.sh/do-not-disrupt": "true",
    });
    let pod = json!({
        "containers": [container], "volumes": volumes, "restartPolicy": "Never",
        "automountServiceAccountToken": false, "enableServiceLinks": false,
        "terminationGracePeriodSeconds": GRACE_S,
        "topologySpreadConstraints": [{
            "maxSkew": 1, "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": {"matchLabels": labels},
        }],
    });
    json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name, "labels": labels},
        "spec": {
            "completions": count, "parallelism": count, "completionMode": "Indexed",
            "backoffLimitPerIndex": 0, "ttlSecondsAfterFinished": 10,
            "activeDeadlineSeconds": LIFETIME_S,
            "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": pod},
        },
    })
}
