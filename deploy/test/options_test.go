package test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// render returns the objects of helm template by KIND/NAME.
func (s site) render(t *testing.T, values string) map[string]object {
	t.Helper()
	out, err := s.helm("template", values)
	must(t, err)
	return parse(t, out)
}

// wantEntry is like want for an entry of the map at path. Its key may contain dots.
func (o object) wantEntry(t *testing.T, path, key, want string) {
	t.Helper()
	entries, _ := o.at(path).value.(map[string]any)
	if got := (object{entries[key]}).String(); got != want {
		t.Errorf("%s %s: %s in %s is %q, want %q", o.at("kind"), o.at("metadata.name"), key, path, got, want)
	}
}

func TestBootstrapBalancerGetsSharedAnnotations(t *testing.T) {
	// Each key has its value for pod 0, and the one for the bootstrap Service.
	want := map[string][2]string{
		"service.beta.kubernetes.io/aws-load-balancer-scheme":     {"internal", "internal"},
		"service.beta.kubernetes.io/azure-load-balancer-internal": {"true", "true"},
		"networking.gke.io/load-balancer-type":                    {"Internal", "Internal"},
		"metallb.io/address-pool":                                 {"private", "private"},
		"service.beta.kubernetes.io/aws-load-balancer-name":       {"kafka", ""},
		"service.beta.kubernetes.io/azure-load-balancer-ipv4":     {"10.0.0.5", ""},
		"external-dns.alpha.kubernetes.io/hostname":               {"kafka.example.com", ""},
		"metallb.io/loadBalancerIPs":                              {"10.0.0.5", ""},
		"numbered":                                                {"pod-{n}", ""},
		"replaced":                                                {"shared", "own"},
		"removed":                                                 {"shared", ""},
	}
	values := "tls: {secret: a}\nexternal:\n  type: LoadBalancer\n  host: k\n  loadBalancerClass: example.com/inside\n" +
		"  bootstrap: {annotations: {replaced: own, removed: ''}}\n  annotations:\n"
	for key, value := range want {
		values += "    " + key + ": '" + value[0] + "'\n"
	}
	objects := newSite(t).render(t, values)
	for i, name := range []string{"Service/ottla-external-0", "Service/ottla-external"} {
		objects[name].want(t, "spec.loadBalancerClass", "example.com/inside")
		for key, value := range want {
			objects[name].wantEntry(t, "metadata.annotations", key, strings.ReplaceAll(value[i], "{n}", "0"))
		}
	}
}

func TestJobOfReleasesThatShareAStore(t *testing.T) {
	for name, c := range map[string]struct{ values, job string }{
		"the first zone":       {"store: s3://bucket/a\nrack: a\nmetrics: {podMonitor: true}", "s3://bucket/a"},
		"another release":      {"store: s3://bucket/a/\nfirstId: 10\nmetrics: {podMonitor: true}", "s3://bucket/a"},
		"a job of one's own":   {bucket + "metrics: {podMonitor: true, job: orders}", "orders"},
		"a whole cluster":      {bucket + "metrics: {podMonitor: true}", ""},
		"one broker in a rack": {"rack: a\nmetrics: {podMonitor: true}", ""},
	} {
		t.Run(name, func(t *testing.T) {
			want := ""
			if c.job != "" {
				want = "[map[action:replace replacement:" + c.job + " targetLabel:job]]"
			}
			newSite(t).render(t, c.values)["PodMonitor/ottla"].want(t, "spec.podMetricsEndpoints.0.relabelings", want)
		})
	}
}

func TestNewPodsWaitForTheirAddress(t *testing.T) {
	objects := newSite(t).render(t, secured+"external: {type: LoadBalancer, host: 'k{n}', waitForAddress: true, spareServices: 2}")
	objects["StatefulSet/ottla"].want(t, "spec.replicas", "3")
	objects["Service/ottla-external-4"].wantEntry(t, "spec.selector", "statefulset.kubernetes.io/pod-name", "ottla-4")
	objects["Service/ottla-external-5"].want(t, "kind", "")
	wantEnv(t, podEnv(t, objects["StatefulSet/ottla"], 0), "OTTLA_STORE_STARTUP_LISTENER=EXTERNAL", "OTTLA_STORE_STARTUP_WAIT=true")
}

// TestParentChart uses the chart three times in another, which switches one copy off.
func TestParentChart(t *testing.T) {
	s, parent := newSite(t), t.TempDir()
	own, err := filepath.Abs(chart)
	must(t, err)
	for name, text := range map[string]string{
		"Chart.yaml": `{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [
  {name: ottla, version: 0.0.0, condition: ottla.enabled},
  {name: ottla, version: 0.0.0, alias: audit},
  {name: ottla, version: 0.0.0, alias: spare, condition: spare.enabled}]}`,
		"values.yaml": `global: {imageRegistry: mirror.example.com, imagePullSecrets: [mirror]}
ottla: {enabled: true, imagePullSecrets: [{name: own}]}
audit: {nameOverride: audit, image: {repository: "localhost:5000/ottla"}}
spare: {enabled: false, nameOverride: spare}`,
		"templates/client.yaml": `{kind: ConfigMap, apiVersion: v1, metadata: {name: client},
  data: {servers: "{{ include "ottla.bootstrap" .Subcharts.audit }}"}}`,
		"charts/.keep": "",
	} {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(parent, name)), 0o755))
		must(t, os.WriteFile(filepath.Join(parent, name), []byte(text), 0o644))
	}
	must(t, os.Symlink(own, filepath.Join(parent, "charts/ottla")))
	objects := parse(t, s.run(t, "", "helm", "template", "shop", parent))
	objects["StatefulSet/shop-ottla"].want(t, container+".image", "mirror.example.com/ottla:latest")
	objects["StatefulSet/shop-ottla"].want(t, "spec.template.spec.imagePullSecrets", "[map[name:own] map[name:mirror]]")
	objects["StatefulSet/shop-audit"].want(t, container+".image", "localhost:5000/ottla:latest")
	objects["Service/shop-audit-bootstrap"].wantEntry(t, "spec.selector", "app.kubernetes.io/name", "audit")
	objects["StatefulSet/shop-spare"].want(t, "kind", "")
	objects["ConfigMap/client"].want(t, "data.servers", "shop-audit-bootstrap.streams.svc:9092")
}

// testOwnObjects installs over an account and a claim that exist, with the options that platforms usually require.
func testOwnObjects(t *testing.T, s site) {
	s.run(t, `{apiVersion: v1, kind: ServiceAccount, metadata: {name: ottla}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: restored},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}}
`, "kubectl", "create", "--validate=false", "-f", "-")
	const values = `
serviceAccount: {create: false}
persistence: {existingClaim: restored}
commonLabels: {team: data}
commonAnnotations: {owner: data, argocd.argoproj.io/sync-wave: "-3"}
service: {labels: {tier: bootstrap}}
startupProbe: {failureThreshold: 900}
containerSecurityContext: {runAsNonRoot: true}
dnsConfig: {options: [{name: ndots, value: "2"}]}
initContainers: [&helper {name: prepare, image: helper, resources: {requests: {cpu: 1m}, limits: {memory: 16Mi}},
  securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}}]
sidecars: [{<<: *helper, name: agent}]
extraObjects: [{apiVersion: v1, kind: ConfigMap, metadata: {name: "{{ .Release.Name }}-extra"}}]
`
	_, err := s.helm("install", values)
	wantError(t, err, "the disk restored exists without the secret")
	objects := s.deploy(t, "install", values+"auth: {secret: mine}")
	set := objects["StatefulSet/ottla"]
	for path, want := range map[string]string{
		"spec.volumeClaimTemplates":                                    "",
		"spec.template.spec.volumes.0.persistentVolumeClaim.claimName": "restored",
		"spec.template.metadata.labels.team":                           "data",
		"spec.selector.matchLabels.team":                               "",
		"spec.template.spec.initContainers.0.name":                     "prepare",
		"spec.template.spec.containers.1.name":                         "agent",
		"spec.template.spec.dnsConfig.options.0.name":                  "ndots",
		container + ".startupProbe.failureThreshold":                   "900",
		container + ".startupProbe.periodSeconds":                      "2",
		container + ".securityContext.runAsNonRoot":                    "true",
	} {
		set.want(t, path, want)
	}
	for _, name := range []string{"StatefulSet/ottla", "Service/ottla", "Service/ottla-bootstrap", "ConfigMap/ottla-store"} {
		objects[name].want(t, "metadata.labels.team", "data")
		objects[name].want(t, "metadata.annotations.owner", "data")
	}
	objects["ConfigMap/ottla-store"].wantEntry(t, "metadata.annotations", "argocd.argoproj.io/sync-wave", "-4")
	objects["Service/ottla-bootstrap"].want(t, "metadata.labels.tier", "bootstrap")
	objects["ServiceAccount/ottla"].want(t, "metadata.labels", "")
	objects["ConfigMap/ottla-extra"].want(t, "kind", "ConfigMap")
}

// testEviction evicts a broker while none is ready, as a drain does during an outage of the bucket. The broker may hold
// the only copy of acknowledged records, so that must need the operator's consent.
func testEviction(t *testing.T, s site) {
	first := s.deploy(t, "install", bucket)
	s.run(t, `{apiVersion: v1, kind: Pod,
  metadata: {name: ottla-0, labels: {app.kubernetes.io/name: ottla, app.kubernetes.io/instance: ottla}},
  spec: {serviceAccountName: ottla, securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}},
    containers: [{name: ottla, image: ottla, securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]}}
`, "kubectl", "create", "--validate=false", "-f", "-")
	s.run(t, "", "kubectl", "patch", "pod/ottla-0", "--subresource=status", "-p", `{"status": {"phase": "Running"}}`)
	evict := func(objects map[string]object) error {
		s.run(t, "", "kubectl", "patch", "pdb/ottla", "--subresource=status", "-p", `{"status": {"observedGeneration": `+
			objects["PodDisruptionBudget/ottla"].at("metadata.generation").String()+
			`, "expectedPods": 3, "desiredHealthy": 2, "currentHealthy": 0, "disruptionsAllowed": 0}}`)
		_, err := s.try(`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "ottla-0"}}`,
			"kubectl", "create", "--raw", "/api/v1/namespaces/"+s.namespace+"/pods/ottla-0/eviction", "-f", "-")
		return err
	}
	wantError(t, evict(first), "disruption budget")

	second := s.deploy(t, "upgrade", bucket+"podDisruptionBudget: {unhealthyPodEvictionPolicy: AlwaysAllow}")
	second["StatefulSet/ottla"].want(t, "spec.template", first["StatefulSet/ottla"].at("spec.template").String())
	must(t, evict(second))
}
