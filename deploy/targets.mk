# The image, the chart, releases and their tests. The main Makefile includes this file.

IMAGE      ?= localhost/repld:$(RELEASE)
PUBLISHED  ?= localhost/repld
HELM       := bin/tools/helm@4.2.0/bin/helm
KUBERNETES := bin/tools/kubernetes@1.34.3/bin/kubelet
GOLICENSES := bin/tools/go-licenses@2.0.1/bin/go-licenses
SYFT       := bin/tools/syft@1.44.0/bin/syft
RELEASED   := bin/tools/repld@$(LAST_RELEASE)
DEPLOYTEST := CI=true go test $(ALL_TIERS) -count 1 -timeout 1h -v ./test/deploy -run

$(HELM):
	command -v micromamba && micromamba create -q -y -p $(CURDIR)/$(@D:/bin=) -c conda-forge kubernetes-helm=$(tool_version) || \
	  $(call go_install,helm.sh/helm/v4/cmd/helm)
# It must run the Go that builds the programs, not that of its package.
$(GOLICENSES):
	$(call conda_install,--no-deps) || $(call go_install,github.com/google/go-licenses/v2)
$(SYFT):
	$(conda_install) || $(call go_install,github.com/anchore/syft/cmd/syft)
$(KUBERNETES):
	micromamba create -q -y -p $(CURDIR)/$(@D:/bin=) -c conda-forge coredns=1.8.4 \
	  $(foreach part,server node client,kubernetes-$(part)=$(tool_version))

# The chart and the static binaries of the release from which test-kubernetes upgrades. Its own
# Makefile expands RELEASE.
$(RELEASED)/bin/repld:
	tools/unpack-release.sh $(LAST_RELEASE) $(RELEASED)
	CGO_ENABLED=0 $(MAKE) -C $(RELEASED) build VERSION='$$(RELEASE)'

.PHONY: licenses sbom image manifest release test-sbom test-reproducible test-kubernetes test-publish test-pacemaker test-vm

# The tool fails for a module whose license is unknown or forbidden, and adds the source where the
# license asks for it. It skips the standard library, and warns of every package with assembly.
# Distributions move Go's LICENSE out of GOROOT, so it is taken from a module of the Go project.
# The modules' tests are not linked, and have keys that a scan for secrets would report.
licenses: $(GOLICENSES) ## bin/licenses: the license notices of repld, Go and all linked modules
	@rm -rf bin/licenses
	GOROOT=$$(go env GOROOT) GOOS=linux $(GOLICENSES) save ./cmd/... --ignore repld \
	  --save_path bin/licenses 2>bin/licenses.log || { cat bin/licenses.log; exit 1; }
	@mkdir bin/licenses/go && cp LICENSE bin/licenses/ && cp bin/licenses/golang.org/x/sys/LICENSE bin/licenses/go/
	@chmod -R u=rwX,go=rX bin/licenses
	@find bin/licenses \( -name testdata -o -name '*_test.go' -o -name '.*' \) -prune -exec rm -rf {} +

sbom: packages $(SYFT) ## bin/repld.spdx.json: the modules in the packages' binaries
	SYFT_CHECK_FOR_APP_UPDATE=false SYFT_GOLANG_SEARCH_LOCAL_MOD_CACHE_LICENSES=true \
	  SYFT_GOLANG_LOCAL_MOD_CACHE_DIR=$$(go env GOMODCACHE) $(SYFT) scan --quiet dir:bin/root/usr/bin \
	  --source-name repld --source-version $(PACKAGE_VERSION) --output spdx-json=bin/repld.spdx.json
	go run ./tools/sbom bin/repld.spdx.json $(PACKAGE_VERSION)

image: packages ## the container image, built by Podman from the packages' binaries (IMAGE=name:tag)
	deploy/image/build.sh bin/root/usr/bin $(IMAGE)

manifest: $(HELM) ## regenerate deploy/kubernetes.yaml from the Helm chart, and the chart's alert rules
	cp deploy/alert-rules.yml deploy/helm/repld/
	echo '# Generated from deploy/helm/repld by `make manifest`. See docs/operating/kubernetes.md.' >bin/kubernetes.yaml
	$(HELM) template repld deploy/helm/repld >>bin/kubernetes.yaml
	mv bin/kubernetes.yaml deploy/

release: PLATFORM = linux-$(shell go env GOARCH)
release: $(HELM) ## bin/release: binaries, packages, images, chart, SBOM and checksums for this architecture (PUBLISHED=the image that the chart names)
	$(if $(DIRTY),$(error a release needs a clean checkout: commit the changes that git status lists))
	rm -rf bin/release && mkdir -p bin/release
	$(MAKE) image redis-image sbom VERSION=$(RELEASE) ENGINE=podman
	tar -I 'gzip -n' -cf bin/release/repld-$(RELEASE)-$(PLATFORM).tar.gz --owner=0 --group=0 \
	  --sort=name --mtime=@$(SOURCE_DATE_EPOCH) --mode=u=rwX,go=rX,a-s \
	  --transform 's,^,repld-$(RELEASE)/,' LICENSE -C bin/root/usr bin share
	podman save --quiet -o bin/release/repld-image-$(RELEASE)-$(PLATFORM).tar $(IMAGE)
	podman save --quiet --multi-image-archive -o bin/release/repld-redis-image-$(RELEASE)-$(PLATFORM).tar \
	  localhost/repld-redis:latest localhost/repld-redis:unprotected
	cp bin/repld.spdx.json bin/release/repld-$(RELEASE)-$(PLATFORM).spdx.json
	PATH="$(CURDIR)/$(dir $(HELM)):$$PATH" deploy/pack-chart.sh $(PUBLISHED) bin/release
	cp bin/*.deb bin/*.rpm deploy/kubernetes.yaml deploy/compose.yaml bin/release/
	cd bin/release && sha256sum -- * >../SHA256SUMS && mv ../SHA256SUMS .

test-sbom: sbom ## compare the SBOM with the binaries
	SBOM=$(CURDIR)/bin/repld.spdx.json $(DEPLOYTEST) TestSBOM

test-reproducible: $(GOLICENSES) ## build the packages of this commit in two different checkouts, and compare them
	TEST_REPRODUCIBLE=1 $(DEPLOYTEST) TestPackagesAreReproducible

test-kubernetes test-publish: $(HELM)
# Only the tests of test/deploy use Helm and build images.
test-e2e: $(if $(findstring deploy,$(or $(PKG),./test/deploy)),$(HELM) licenses)
test-e2e test-kubernetes test-publish: export PATH := $(CURDIR)/$(dir $(HELM)):$(CURDIR)/$(dir $(KUBERNETES)):$(PATH)

test-kubernetes: packages $(KUBERNETES) $(RELEASED)/bin/repld ## the manifest and the chart on Kubernetes with three kubelets (needs root)
	TEST_KUBERNETES=1 RELEASED='$(abspath $(RELEASED))' $(DEPLOYTEST) TestKubernetes

test-publish: packages ## push the images and the chart to a registry on loopback (needs root and docker-registry)
	TEST_PUBLISH=1 $(DEPLOYTEST) TestPublish

test-pacemaker: packages ## the resource agent under Pacemaker on simulated hosts, with fencing (needs root)
	TEST_PACEMAKER=1 $(DEPLOYTEST) TestPacemaker

test-vm: packages ## failover on emulated virtual machines, and on DRBD (needs root; for one case: VM=Failover FAULT=pause)
	test/support/qemu/image.sh bin/tools/guest bin/*.deb
	TEST_VM=$(CURDIR)/bin/tools/guest $(DEPLOYTEST) TestVM$(VM)

.PHONY: redis-image test-redis-image

redis-image: packages ## the image that takes the place of a Redis image, and its tag unprotected (ENGINE=docker, BASE_IMAGE=debian:12)
	deploy/redis-image/build.sh bin/root/usr/bin localhost/repld-redis $(BASE_IMAGE:%=--build-arg BASE=%)

# A base for that image that needs no registry. It can also boot, with Debian's Redis.
bin/tools/debian-redis.tar:
	rm -rf $@.d && mkdir -p $(@D)
	debootstrap --variant=minbase --include=redis-server,systemd bookworm $@.d
	tar -C $@.d --exclude='*.deb' -cf $@.new . && mv $@.new $@ && rm -rf $@.d

test-redis-image: packages bin/tools/debian-redis.tar ## both tags on a volume of Redis, and Debian's unit (needs root and debootstrap)
	DEBIAN_BASE=$(CURDIR)/bin/tools/debian-redis.tar $(DEPLOYTEST) 'TestRedisImage|TestDebianUnit'
