# shellcheck shell=bash
# Sourced by check-kubernetes: a Kubernetes of one host, with containerd and local images.
#
# Two add-ons would need images from a registry. dnsmasq serves the names of Services and pods in place of
# CoreDNS, and the volumes are created in advance.
# shellcheck source=packaging/private-host.sh
. "$(dirname "$0")/private-host.sh"

daemon() { "$@" &> "/var/log/$1.log" & }

start_control_plane() {
  local pki=$work/pki token client
  make_certificates "$pki" "IP:$host_address"
  token=$(openssl rand -hex 16)
  openssl genrsa -out "$pki/accounts.key"
  echo "$token,admin,admin,system:masters" > "$pki/tokens"
  export HOME=$work/root-home KUBECONFIG=$work/kubeconfig
  cat > "$KUBECONFIG" << END
apiVersion: v1
kind: Config
current-context: check
contexts: [{name: check, context: {cluster: check, user: admin, namespace: shop}}]
clusters: [{name: check, cluster: {server: "https://$host_address:6443", certificate-authority: $pki/ca.pem}}]
users: [{name: admin, user: {token: "$token"}}]
END
  daemon etcd --data-dir /var/lib/etcd --unsafe-no-fsync
  daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $host_address \
    --tls-cert-file "$pki/node.pem" --tls-private-key-file "$pki/node.key" --token-auth-file "$pki/tokens" \
    --service-account-{signing-,}key-file="$pki/accounts.key" --service-account-issuer check \
    --authorization-mode RBAC --service-cluster-ip-range 10.2.0.0/24
  eventually kubectl get --raw /readyz
  client=(--kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0)
  daemon kube-controller-manager "${client[@]}" --root-ca-file "$pki/ca.pem"
  daemon kube-scheduler "${client[@]}"
}

start_containerd() {
  mkdir -p /etc/cni/net.d
  cat > /etc/cni/net.d/pods.conflist << END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "isDefaultGateway": true,
  "hairpinMode": true, "ipam": {"type": "host-local", "subnet": "10.1.0.0/24"}}]}
END
  cat > "$work/containerd.toml" << END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:check"
restrict_oom_score_adj = true
cni.bin_dir = "/usr/lib/cni"
END
  daemon containerd --config "$work/containerd.toml"
  eventually ctr version
  for file in image pause; do ctr --namespace k8s.io images import "$work/$file.tar" > /dev/null; done
}

start_kubelet() {
  # The kubelet would change these for the whole machine, so it gets copies.
  for file in /proc/sys/{vm/{overcommit_memory,panic_on_oom},kernel/{panic,panic_on_oops,keys/root_max{keys,bytes}}}; do
    cat "$file" > "$work/${file##*/}"
    mount --bind "$work/${file##*/}" "$file"
  done
  cat > "$work/kubelet.yaml" << END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
clusterDNS: [$host_address]
clusterDomain: cluster.local
failSwapOn: false
failCgroupV1: false
oomScoreAdj: 0
evictionHard: {memory.available: 1Mi}
imageGCHighThresholdPercent: 100
volumePluginDir: /var/lib/kubelet/volume-plugins
END
  daemon kubelet --config "$work/kubelet.yaml" --kubeconfig "$KUBECONFIG" --node-ip $host_address
  eventually kubectl wait --for condition=Ready node/host
  daemon kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr 10.1.0.0/24 --conntrack-max-per-core 0 --oom-score-adj 0
}

# Writes the names in the namespace `shop` as a hosts file, whenever its endpoints change.
publish_names() {
  kubectl get endpointslices --watch --output name | while read -r _; do
    while read -r -t 0.1 _; do :; done
    kubectl get services,endpointslices --output json | jq -r '.items[]
      | .metadata.labels["kubernetes.io/service-name"] as $service
      | (select(.kind == "Service" and .spec.clusterIP != "None") | "\(.spec.clusterIP) \(.metadata.name)"),
        (.endpoints[]? | select(.hostname and .conditions.ready) | "\(.addresses[0]) \(.hostname).\($service)")
      | . + ".shop.svc.cluster.local"' > "$work/names.new"
    mv "$work/names.new" "$work/names"
    kill -HUP "$1"
  done
}

add_volume() {
  mkdir -p "/var/lib/volumes/$1"
  kubectl create --filename - > /dev/null << END
apiVersion: v1
kind: PersistentVolume
metadata: {name: volume-$1}
spec:
  capacity: {storage: 100Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /var/lib/volumes/$1}
  nodeAffinity: {required: {nodeSelectorTerms: [matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]]}}
END
}

# Builds the image that holds the namespaces of a pod.
prepare() {
  printf '%s\n' 'FROM localhost/base' 'ENTRYPOINT ["sleep", "infinity"]' > "$work/context/Dockerfile"
  podman build --quiet --pull-never --tag localhost/pause:check "$work/context" > /dev/null
  podman save --quiet localhost/pause:check > "$work/pause.tar"
}

start_kubernetes() {
  for program in etcd kube{-apiserver,-controller-manager,-scheduler,-proxy,let,ctl} containerd dnsmasq; do need "$program"; done
  enter_private_host "$@"
  trap 'echo "FAILED in line $LINENO: $BASH_COMMAND" >&2; print_logs; exit 1' ERR
  echo "== start $(kubelet --version)"
  start_containerd
  start_control_plane
  start_kubelet
  kubectl create namespace shop
  daemon dnsmasq --no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/ --addn-hosts="$work/names"
  daemon publish_names $!
}

print_logs() {
  tail -n 12 /var/log/*.log /var/log/pods/*/*/*.log | cut -c -300 || true
  kubectl get events | tail -n 20
  kubectl get pods
} >&2
