package test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"ottla/internal/base/versions"
)

// releasedChart returns a directory with the chart of the last release.
func releasedChart(t *testing.T) string {
	t.Helper()
	const script = `git cat-file -e "$1^{commit}" 2>/dev/null || git fetch --quiet --unshallow
git -C ../.. archive "$1" deploy/helm deploy/prometheus | tar -x -C "$2"`
	dir, releasedCommit := t.TempDir(), versions.Last().Commit
	if out, err := exec.CommandContext(t.Context(), "bash", "-euo", "pipefail", "-c", script, "extract", releasedCommit, dir).CombinedOutput(); err != nil {
		t.Fatalf("failed to extract the chart of %s: %v\n%s", releasedCommit, err, out)
	}
	return filepath.Join(dir, "deploy/helm/ottla")
}

// testFromRelease upgrades installations of the last release, and rolls them back. With --reuse-values, the templates
// get none of the newer defaults.
func testFromRelease(t *testing.T, s site) {
	old := releasedChart(t)
	for name, values := range map[string]string{
		"disk":    "persistence: {storageClass: fast}",
		"cluster": secured + "replicas: 2\nexternal: {type: LoadBalancer, host: 'k{n}'}",
	} {
		t.Run(name, func(t *testing.T) {
			s := s.in(t, "released-"+name)
			s.run(t, values, "helm", "install", "ottla", old, "--values", "-")
			before := s.get(t, coreKinds)
			after := s.deploy(t, "upgrade", "commonLabels: {team: data}", "--reuse-values")
			delete(before, "Secret/sh.helm.release.v1.ottla.v1") // This is Helm's own record of the release.
			for name, o := range before {
				for _, path := range []string{
					"metadata.uid", "data", "spec.selector", "spec.ports", "spec.volumeClaimTemplates", "spec.template.spec.serviceAccountName",
					"spec.template.spec.terminationGracePeriodSeconds", container + ".securityContext", container + ".livenessProbe",
				} {
					after[name].want(t, path, o.at(path).String())
				}
				after[name].want(t, "metadata.labels.team", "data")
			}
			after["StatefulSet/ottla"].want(t, "spec.minReadySeconds", "")
			after["ConfigMap/ottla-store"].want(t, "immutable", "true")
			s.run(t, "", "helm", "rollback", "ottla")
		})
	}
}

// testWithoutLookup applies the output of helm template, as Argo CD does.
func testWithoutLookup(t *testing.T, s site) {
	apply := func(values string) error {
		rendered, err := s.helm("template", values+"\nauth: {secret: mine}")
		must(t, err)
		_, err = s.try(rendered, "kubectl", "apply", "--validate=false", "-f", "-")
		return err
	}
	must(t, apply("store: s3://bucket/a"))
	must(t, apply("store: s3://bucket/a/\ncommonLabels: {team: data}"))
	if !podsCanStart(s.get(t, coreKinds)) {
		t.Error("the pods cannot start with the store of the installation")
	}
	wantError(t, apply("store: s3://bucket/b"), `The ConfigMap "ottla-store" is invalid`)
	// Unlike Argo CD, kubectl continues after the error.
	if podsCanStart(s.get(t, coreKinds)) {
		t.Error("the pods can start with another store")
	}
	s.run(t, "", "kubectl", "delete", "configmap/ottla-store")
	must(t, apply("store: s3://bucket/b"))
	if !podsCanStart(s.get(t, coreKinds)) {
		t.Error("the pods cannot start after a deliberate change of the store")
	}
}

// testStoreChange follows the manual to another store and back. The immutable ConfigMap must block none of the steps.
func testStoreChange(t *testing.T, s site) {
	s.deploy(t, "install", "store: s3://bucket/a\nreplicas: 0")
	s.deploy(t, "upgrade", "store: s3://bucket/b\nreplicas: 0")
	set := s.deploy(t, "upgrade", "store: s3://bucket/b")["StatefulSet/ottla"]
	wantEnv(t, podEnv(t, set, 0), "OTTLA_STORE=s3://bucket/b")
	s.run(t, "", "helm", "rollback", "ottla", "1")
	if !podsCanStart(s.get(t, coreKinds)) {
		t.Error("the pods cannot start after a rollback to the first store")
	}
}

// podsCanStart reports whether the ConfigMaps have all keys that the broker's variables refer to.
func podsCanStart(objects map[string]object) bool {
	for _, v := range objects["StatefulSet/ottla"].at(container + ".env").list() {
		ref := v.at("valueFrom.configMapKeyRef")
		if ref.value != nil && objects["ConfigMap/"+ref.at("name").String()].at("data."+ref.at("key").String()).value == nil {
			return false
		}
	}
	return true
}
