#!/bin/bash
# Usage: kubernetes.sh IMAGE...
# Starts a Kubernetes cluster of three machines that have Podman's IMAGEs, and writes $KUBECONFIG.
# Run it below isolate.sh, after podman.sh. The logs are in /var/log.
#
# 10.80.0.254 is the control plane and DNS server, 10.80.0.N machine N, 10.81.N.0/24 its pods.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
mkdir /run/kubernetes
cd /run/kubernetes
podman save --quiet --multi-image-archive -o images.tar "$@" localhost/pause

daemon() { "$@" >"/var/log/$1.log" 2>&1 & }

ip link add switch up type bridge
ip addr add 10.80.0.254/24 dev switch
ip route add default dev switch
sysctl -qe net.ipv4.ip_forward=1 net.bridge.bridge-nf-call-iptables=0

openssl req -x509 -newkey rsa:2048 -nodes -keyout api.key -out api.crt -subj /CN=kubernetes \
	-addext subjectAltName=IP:10.80.0.254,IP:10.82.0.1,DNS:kubernetes.default.svc 2>/dev/null
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >tokens.csv
cat >"$KUBECONFIG" <<END
apiVersion: v1
kind: Config
clusters:
  - {name: test, cluster: {server: "https://10.80.0.254:6443", certificate-authority: $PWD/api.crt}}
users: [{name: admin, user: {token: "$token"}}]
contexts: [{name: test, context: {cluster: test, user: admin}}]
current-context: test
END

daemon etcd --data-dir etcd
daemon kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address 10.80.0.254 \
	--tls-cert-file api.crt --tls-private-key-file api.key --token-auth-file tokens.csv \
	--feature-gates MutatingAdmissionPolicy=true \
	--runtime-config admissionregistration.k8s.io/v1beta1=true \
	--authorization-mode RBAC --service-cluster-ip-range 10.82.0.0/24 \
	--service-account-issuer https://kubernetes.default.svc --service-account-key-file api.key \
	--service-account-signing-key-file api.key --kubelet-preferred-address-types InternalIP
timeout 180 sh -c 'until kubectl get --raw /readyz; do sleep 2; done' >/dev/null 2>&1
daemon kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
	--root-ca-file api.crt --flex-volume-plugin-dir "$PWD/plugins"
daemon kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
cat >Corefile <<END
. {
	bind 10.80.0.254
	kubernetes cluster.local {
		kubeconfig $KUBECONFIG test
	}
}
END
daemon coredns

for n in 1 2 3; do
	ip netns add "machine$n"
	ip link add "port$n" up master switch type veth peer name eth0 netns "machine$n"
	ip route add "10.81.$n.0/24" via "10.80.0.$n"
	nsenter --net="/run/netns/machine$n" unshare --mount --uts "$here/kubelet.sh" "$n"
done
ip route add 10.82.0.0/24 via 10.80.0.1
printf 'nameserver 10.80.0.254\nsearch default.svc.cluster.local cluster.local\noptions ndots:5\n' >/etc/resolv.conf

kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
kubectl apply -f - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
allowVolumeExpansion: true
volumeBindingMode: WaitForFirstConsumer
END
