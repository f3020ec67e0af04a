package kube

import "testing"

func TestAPIServerIsFromTheEnvironment(t *testing.T) {
	for _, x := range []struct{ host, port, want string }{
		{"192.0.2.1", "6443", "https://192.0.2.1:6443"},
		{"2001:db8::1", "443", "https://[2001:db8::1]:443"},
		{"", "", "https://kubernetes.default.svc:443"},
	} {
		t.Setenv("KUBERNETES_SERVICE_HOST", x.host)
		t.Setenv("KUBERNETES_SERVICE_PORT", x.port)
		if pod, err := CurrentPod(); err != nil || pod.API != x.want {
			t.Errorf("got %s, %v, want %s", pod.API, err, x.want)
		}
	}
}
