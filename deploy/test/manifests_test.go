package test

import (
	"flag"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite broker.yml")

const manifestHeader = `# Generated from the chart in deploy/helm by "make manifest". Edit your own copy.
# Three brokers that share a bucket. Each serves a third of the partitions, and can take over from another. They need
# no persistent volumes, because /data holds only a copy of the bucket's data.
# First create the secret "ottla" (see docs/operate/kubernetes.md), and set the bucket, the region and the image below.
# Clients connect to ottla-bootstrap.NAMESPACE.svc:9092 and authenticate with SCRAM-SHA-512. ACLs are off.
`

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func TestManifestIsFresh(t *testing.T) {
	const path = "../kubernetes/broker.yml"
	rendered, err := newSite(t).helm("template", read(t, "../helm/broker-values.yaml"))
	must(t, err)
	// Versions of Helm differ in their blank lines.
	rendered = regexp.MustCompile(`(?m)^(# Source: .*)?\n`).ReplaceAllString(rendered, "")
	// These labels would be wrong in a file that people edit and apply themselves.
	rendered = regexp.MustCompile(`(?m)^ +(helm.sh/chart|app.kubernetes.io/(managed-by|version)): .*\n`).ReplaceAllString(rendered, "")
	want := manifestHeader + strings.TrimPrefix(rendered, "---\n")
	if *update {
		must(t, os.WriteFile(path, []byte(want), 0o644))
	}
	if read(t, path) != want {
		t.Errorf("%s is stale: run `make manifest`", path)
	}
}

// testManifests applies deploy/kubernetes over an installation of the file that broker.yml was before the chart.
func testManifests(t *testing.T, s site) {
	before := parse(t, s.run(t, "", "kubectl", "apply", "-o", "yaml", "-f", "testdata/earlier-broker.yml"))
	after := parse(t, s.run(t, "", "kubectl", "apply", "-o", "yaml", "-f", "../kubernetes"))
	for name, old := range before {
		for _, path := range []string{"metadata.uid", "spec.selector", "spec.ports", "spec.replicas", "spec.template.spec.securityContext"} {
			after[name].want(t, path, old.at(path).String())
		}
	}
	// Variables refer to earlier ones, so their order must survive the merge.
	old, now := podEnv(t, before["StatefulSet/ottla"], 1), podEnv(t, after["StatefulSet/ottla"], 1)
	for _, name := range []string{"OTTLA_STORE", "OTTLA_NODE_ID", "OTTLA_STORE_PEER_PORT", "OTTLA_AUTHORIZER_CLASS_NAME", "OTTLA_BOOTSTRAP_USER"} {
		wantEnv(t, now, name+"="+old[name])
	}
	wantEnv(t, now, "OTTLA_ADVERTISED_LISTENERS=SASL_PLAINTEXT://ottla-1.ottla.manifests.svc:9092")
	after["StatefulSet/ottla"].want(t, container+".envFrom.0.secretRef.name", "ottla")
	// A variable in env would override the rack in that secret.
	if _, set := now["OTTLA_BROKER_RACK"]; set {
		t.Error("the manifest sets OTTLA_BROKER_RACK")
	}
	wantEnv(t, now, "OTTLA_DEFAULTS=broker.rack=zone-of-node")
	checkObjects(t, after)

	job := after["CronJob/ottla-investigate"]
	job.want(t, "spec.concurrencyPolicy", "Forbid")
	job.want(t, "spec.jobTemplate.spec.activeDeadlineSeconds", "900")
	job.want(t, "spec.jobTemplate.spec.podFailurePolicy.rules.0.action", "FailJob")

	// The checks above prove nothing unless the server objects to wrong manifests.
	watch := read(t, "../kubernetes/watch.yml")
	watch, _, _ = strings.Cut(watch, "---")
	_, err := s.try(strings.Replace(watch, "drop: [ALL]", "drop: []", 1), "kubectl", "apply", "--dry-run=server", "-f", "-")
	wantError(t, err, "would violate PodSecurity")
	_, err = s.try(strings.Replace(watch, "replicas:", "replica:", 1), "kubectl", "apply", "--dry-run=server", "-f", "-")
	wantError(t, err, `unknown field "spec.replica"`)
}

// checkObjects checks what the API server does not: references between objects, and rules beyond the restricted policy.
func checkObjects(t *testing.T, objects map[string]object) {
	t.Helper()
	var templates []object
	for _, o := range objects {
		for _, template := range []object{o.at("spec.template"), o.at("spec.jobTemplate.spec.template")} {
			if template.value != nil {
				templates = append(templates, template)
				hasClaim := slices.ContainsFunc(template.at("spec.volumes").list(), func(v object) bool {
					return v.at("persistentVolumeClaim").value != nil
				})
				checkPod(t, template, hasClaim || o.at("spec.volumeClaimTemplates").value != nil)
				name := template.at("spec.serviceAccountName").String()
				objects["ServiceAccount/"+name].want(t, "metadata.name", name)
			}
		}
	}
	if len(templates) == 0 {
		t.Error("found no pods")
	}
	for name, o := range objects {
		for _, port := range o.at("spec.ports").list() {
			if !slices.ContainsFunc(templates, func(template object) bool { return leadsTo(o, port, template) }) {
				t.Errorf("%s: port %s leads to no pod", name, port.at("name"))
			}
		}
	}
}

func leadsTo(service, port, template object) bool {
	labels, _ := template.at("metadata.labels").value.(map[string]any)
	selector, _ := service.at("spec.selector").value.(map[string]any)
	for key, value := range selector {
		if labels[key] != value && key != "statefulset.kubernetes.io/pod-name" {
			return false
		}
	}
	return slices.ContainsFunc(template.at("spec.containers.0.ports").list(), func(p object) bool {
		return p.at("name").String() == port.at("targetPort").String()
	})
}

func checkPod(t *testing.T, template object, hasDisk bool) {
	t.Helper()
	template.want(t, "spec.automountServiceAccountToken", "false")
	// OpenShift chooses the user and the group, and rejects a pod that asks for others.
	template.want(t, "spec.securityContext.runAsUser", "")
	template.want(t, "spec.securityContext.runAsGroup", "")
	if !hasDisk {
		template.want(t, "spec.securityContext.fsGroup", "")
	}
	for _, c := range template.at("spec.containers").list() {
		c.want(t, "securityContext.readOnlyRootFilesystem", "true")
		if c.at("resources.limits.memory").value == nil || c.at("resources.requests.cpu").value == nil {
			t.Errorf("container %s lacks a memory limit or a CPU request", c.at("name"))
		}
	}
	annotations, _ := template.at("metadata.annotations").value.(map[string]any)
	for _, port := range template.at("spec.containers.0.ports").list() {
		if scraped, ok := annotations["prometheus.io/port"].(string); ok && port.at("name").String() == "metrics" {
			port.want(t, "containerPort", scraped)
		}
	}
}
