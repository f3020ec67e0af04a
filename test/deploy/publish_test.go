//go:build e2e

package deploy

import (
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"repld/test/support/testenv"
)

// TestPublish runs the release's last step against a registry on loopback. Its files have the
// names of make release, but all images but one are small substitutes.
func TestPublish(t *testing.T) {
	testenv.OptIn(t, "TEST_PUBLISH", "start a registry, as make test-publish does")
	need(t, "docker-registry", "helm")
	withImage(t, func(t *testing.T, image string) {
		t.Setenv("HOME", t.TempDir())
		t.Setenv("PLAIN_HTTP", "true")
		dir, version := t.TempDir(), release(t)
		config := "{version: 0.1, storage: {inmemory: {}}, http: {addr: '127.0.0.1:5000'}}"
		must(t, os.WriteFile(dir+"/registry.yml", []byte(config), 0o600))
		registry := exec.CommandContext(t.Context(), "docker-registry", "serve", dir+"/registry.yml")
		must(t, registry.Start())
		t.Cleanup(func() { _ = registry.Wait() }) // it is killed

		run(t, "../../deploy/pack-chart.sh", "localhost/repld", dir)
		shell(t, dir, `image=`+image+` version=`+version+`
			own=$(podman image inspect --format '{{.Architecture}}' $image)
			podman save -q -o repld-image-$version-linux-$own.tar $image
			substitute() { echo $1 $2 >name; tar -c name | podman import -q --arch $1 - $2; }
			for arch in amd64 arm64; do
				if [ $arch != $own ]; then
					substitute $arch $image
					podman save -q -o repld-image-$version-linux-$arch.tar $image
				fi
				for tag in latest unprotected; do substitute $arch localhost/repld-redis:$tag; done
				podman save -q -m -o repld-redis-image-$version-linux-$arch.tar localhost/repld-redis:{latest,unprotected}
			done
			podman rmi --all --force`)
		until(t, func() error {
			c, err := net.Dial("tcp", "127.0.0.1:5000")
			if err != nil {
				return err
			}
			return c.Close()
		})
		const name = "127.0.0.1:5000/Owner/Name"
		refused(t, ".", "../../deploy/publish.sh "+name+" "+dir, "make release PUBLISHED=")
		run(t, "../../deploy/pack-chart.sh", name, dir)
		subjects := strings.Fields(run(t, "../../deploy/publish.sh", name, dir))
		run(t, "podman", "rmi", "--all", "--force")

		const repository = "127.0.0.1:5000/owner/name"
		published := repository + ":" + version
		redis, packed := repository+"/redis:"+version, repository+"/charts/repld:"+version
		images := []string{published, redis, redis + "-unprotected"}
		var want []string
		for _, name := range append(images, packed) {
			want = append(want, byDigest(t, name))
		}
		if !slices.Equal(subjects, want) {
			t.Errorf("%v would be attested, but the registry has %v", subjects, want)
		}
		pulled, file := t.TempDir(), "/repld-"+version+".tgz"
		run(t, "helm", "pull", "--plain-http", "oci://"+packed, "--destination", pulled)
		if read(t, pulled+file) != read(t, dir+file) {
			t.Error("the chart in the registry is not the release's file")
		}
		for _, name := range images {
			for _, arch := range []string{"amd64", "arm64"} {
				id := run(t, "podman", "pull", "--quiet", "--tls-verify=false", "--arch", arch, name)
				if got := run(t, "podman", "image", "inspect", "--format", "{{.Architecture}}", id); got != arch {
					t.Errorf("%s for %s is for %s", name, arch, got)
				}
			}
		}
		run(t, "podman", "run", "--rm", "--network=none", "--tls-verify=false", "--pull=always", published, "--version")
		out := run(t, "helm", "template", "db", "oci://"+packed,
			"--plain-http", "--set", "credentials.generate=true")
		if n := strings.Count(out, "image: "); n == 0 || n != strings.Count(out, "image: "+published+"\n") {
			t.Errorf("the chart names another image than %s:\n%s", published, out)
		}
	})
}

// byDigest returns NAME@DIGEST for what the registry serves as NAME:TAG.
func byDigest(t *testing.T, tagged string) string {
	host, rest, _ := strings.Cut(tagged, "/")
	path, tag, _ := strings.Cut(rest, ":")
	url := "http://" + host + "/v2/" + path + "/manifests/" + tag
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	must(t, err)
	req.Header.Add("Accept", "application/vnd.docker.distribution.manifest.list.v2+json")
	req.Header.Add("Accept", "application/vnd.oci.image.manifest.v1+json")
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer resp.Body.Close()
	manifest, err := io.ReadAll(resp.Body)
	must(t, err)
	return fmt.Sprintf("%s/%s@sha256:%x", host, path, sha256.Sum256(manifest))
}
