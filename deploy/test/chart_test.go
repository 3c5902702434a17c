package test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"ottla/internal/base/longtest"
	"ottla/internal/client/connection"
	"ottla/internal/node/config"
)

const (
	container = "spec.template.spec.containers.0"
	coreKinds = "statefulsets,services,serviceaccounts,secrets,configmaps,poddisruptionbudgets"
)

// podEnv returns the variables of a pod as a kubelet would set them, and checks that the broker and the commands accept
// them. The value of a secret is NAME/KEY, except for the URL of the database.
func podEnv(t *testing.T, set object, index int) map[string]string {
	t.Helper()
	fields := map[string]string{
		"metadata.name": fmt.Sprint(set.at("metadata.name"), "-", index), "metadata.namespace": set.at("metadata.namespace").String(),
		"metadata.labels['apps.kubernetes.io/pod-index']": strconv.Itoa(index), "status.podIP": "10.1.0.5", "limits.memory": "1073741824",
		"metadata.labels['topology.kubernetes.io/zone']": "zone-of-node",
	}
	env, environ := map[string]string{}, []string{}
	for _, v := range set.at(container + ".env").list() {
		value := regexp.MustCompile(`\$\$|\$\(\w+\)`).ReplaceAllStringFunc(v.at("value").String(), func(reference string) string {
			if reference == "$$" {
				return "$"
			}
			value, found := env[strings.Trim(reference, "$()")]
			if !found {
				t.Errorf("%s refers to %s, which is not set before it", v.at("name"), reference)
			}
			return value
		})
		value += fields[v.at("valueFrom.fieldRef.fieldPath").String()] + fields[v.at("valueFrom.resourceFieldRef.resource").String()]
		name := v.at("name").String()
		if secret := v.at("valueFrom.secretKeyRef"); secret.value != nil {
			value = fmt.Sprint(secret.at("name"), "/", secret.at("key"))
			if name == "OTTLA_STORE_LOG" {
				value = "postgres://" + value
			}
		}
		env[name], environ = value, append(environ, name+"="+value)
	}
	if _, err := config.Load(config.Input{Environ: environ}); err != nil {
		t.Errorf("the broker rejects the variables of its pod: %v", err)
	}
	var client connection.Settings
	must(t, client.Environ(environ))
	if mechanism, err := client.SASL(); err != nil || (mechanism != nil) != (env["OTTLA_BOOTSTRAP_USER"] != "") {
		t.Errorf("commands in the pod do not log in as the first user: %v", err)
	}
	return env
}

// wantEnv takes entries of the form NAME=VALUE. A variable that is not set counts as empty.
func wantEnv(t *testing.T, env map[string]string, entries ...string) {
	t.Helper()
	for _, entry := range entries {
		if name, want, _ := strings.Cut(entry, "="); env[name] != want {
			t.Errorf("%s is %q, want %q", name, env[name], want)
		}
	}
}

// deploy runs helm install or helm upgrade, and returns the objects that the server then has.
func (s site) deploy(t *testing.T, verb, values string, args ...string) map[string]object {
	t.Helper()
	_, err := s.helm(verb, values, args...)
	must(t, err)
	objects := s.get(t, coreKinds)
	checkObjects(t, objects)
	if !podsCanStart(objects) {
		t.Error("the pods refer to a key that no ConfigMap has")
	}
	return objects
}

const authorizer = "OTTLA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer"

// testDisk installs the chart without values, as a new user does.
func testDisk(t *testing.T, s site) {
	first := s.deploy(t, "install", "")
	set := first["StatefulSet/ottla"]
	set.want(t, "spec.replicas", "1")
	set.want(t, container+".readinessProbe.httpGet.path", "/readyz?reads")
	set.want(t, "spec.template.spec.securityContext.fsGroup", "65532")
	set.want(t, "spec.volumeClaimTemplates.0.spec.resources.requests.storage", "20Gi")
	wantEnv(t, podEnv(t, set, 0), authorizer, "OTTLA_STORE=", "TMPDIR=/tmp", "OTTLA_MEMORY_LIMIT_BYTES=1073741824",
		"OTTLA_BOOTSTRAP_USER=ottla-admin/username:ottla-admin/password",
		"OTTLA_ADVERTISED_LISTENERS=SASL_PLAINTEXT://ottla-0.ottla.disk.svc:9092")
	password := first["Secret/ottla-admin"].at("data.password").String()
	if len(password) < 32 {
		t.Errorf("the password has only %d characters in base 64", len(password))
	}

	second := s.deploy(t, "upgrade", "config: {log.retention.ms: 604800000}", "--set", "config.num.partitions=3",
		"--set", "schemaRegistry.enabled=true")
	second["Secret/ottla-admin"].want(t, "data.password", password)
	wantEnv(t, podEnv(t, second["StatefulSet/ottla"], 0), "OTTLA_LOG_RETENTION_MS=604800000", "OTTLA_NUM_PARTITIONS=3",
		"OTTLA_SCHEMA_REGISTRY_LISTENER=:8081")
}

// The definitions of the Prometheus Operator are not at hand, so these accept any fields.
const definition = `---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[2]s.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: %[1]s, plural: %[2]s}
  versions:
    - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`

func testCluster(t *testing.T, s site) {
	definitions := fmt.Sprintf(definition, "PodMonitor", "podmonitors") + fmt.Sprintf(definition, "PrometheusRule", "prometheusrules")
	s.run(t, definitions, "kubectl", "create", "--validate=false", "-f", "-")
	s.run(t, definitions, "kubectl", "wait", "--for=condition=Established", "--timeout=2m", "-f", "-")
	objects := s.deploy(t, "install", `
store: s3://bucket/orders
database: {secret: db, passwordKey: password}
auth: {secret: mine}
tls: {secret: certificate}
rack: zone-a
metrics: {podMonitor: true, rules: true}
external:
  type: NodePort
  host: kafka-{n}.example.com
  port: 3100{n}
  annotations: {external-dns.alpha.kubernetes.io/hostname: "kafka-{n}.example.com"}
  bootstrap: {port: 31100}
`)
	set := objects["StatefulSet/ottla"]
	set.want(t, "spec.replicas", "3")
	// It would add to the probe's delay, and four brokers would outlast Helm's timeout.
	set.want(t, "spec.minReadySeconds", "")
	set.want(t, container+".readinessProbe.initialDelaySeconds", "40")
	set.want(t, container+".resources.requests.ephemeral-storage", "6Gi")
	wantEnv(t, podEnv(t, set, 2), authorizer, "OTTLA_STORE_PEER_HOST=10.1.0.5", "OTTLA_STORE_STARTUP_WAIT=true",
		"OTTLA_STORE_LOG=postgres://db/url", "PGPASSWORD=db/password", "OTTLA_BOOTSTRAP_USER=mine/username:mine/password",
		"OTTLA_BROKER_RACK=zone-a", "OTTLA_LISTENER_SECURITY_PROTOCOL_MAP=EXTERNAL:SASL_SSL",
		"OTTLA_ADVERTISED_LISTENERS=SASL_SSL://ottla-2.ottla.streams.svc:9092,EXTERNAL://kafka-2.example.com:31002")
	objects["Secret/ottla-admin"].want(t, "kind", "")
	objects["Service/ottla-bootstrap"].want(t, "spec.publishNotReadyAddresses", "")
	objects["Service/ottla-external"].want(t, "spec.ports.0.nodePort", "31100")
	last := objects["Service/ottla-external-2"]
	last.want(t, "spec.publishNotReadyAddresses", "true")
	last.want(t, "spec.ports", "[map[name:external nodePort:31002 port:9094 protocol:TCP targetPort:external]]")
	for path, want := range map[string]string{"spec.selector": "pod-name:ottla-2", "metadata.annotations": "hostname:kafka-2.example.com"} {
		if !strings.Contains(last.at(path).String(), want) {
			t.Errorf("%s is %s, want %s in it", path, last.at(path), want)
		}
	}

	var rules object
	must(t, yaml.Unmarshal([]byte(read(t, "../prometheus/ottla.rules.yml")), &rules.value))
	monitoring := s.get(t, "podmonitors,prometheusrules")
	monitoring["PrometheusRule/ottla"].want(t, "spec", rules.String())
	monitoring["PodMonitor/ottla"].want(t, "spec.selector", set.at("spec.selector").String())
}

// testUpgrades checks that no upgrade or new installation separates a broker from its data or its password.
func testUpgrades(t *testing.T, s site) {
	if !longtest.Enabled() {
		t.Skip("needs LONG_TESTS=1")
	}
	s = s.in(t, "upgrades")
	refused := func(values, reason string) {
		t.Helper()
		_, err := s.helm("upgrade", values, "--reset-values")
		wantError(t, err, reason)
	}
	password := s.deploy(t, "install", "")["Secret/ottla-admin"].at("data.password").String()
	refused("store: s3://bucket/a", "does not move the data")
	s.run(t, "", "helm", "uninstall", "ottla")
	s.deploy(t, "install", "store: s3://bucket/typo")["Secret/ottla-admin"].want(t, "data.password", password)
	refused("", "does not move the data")
	s.deploy(t, "upgrade", "store: s3://bucket/a")
	s.run(t, "", "kubectl", "patch", "statefulset/ottla", "--subresource=status", "-p", `{"status": {"replicas": 3, "readyReplicas": 3}}`)
	refused("store: s3://bucket/b", "does not move the data")

	const outside = "store: s3://bucket/a\nexternal: {type: LoadBalancer, host: 'k{n}.example.com', tlsSecret: public}\n"
	s.deploy(t, "upgrade", outside+"replicas: 5")["Service/ottla-external-4"].want(t, "spec.ports.0.port", "9094")
	s.deploy(t, "upgrade", outside+"replicas: 4")["Service/ottla-external-4"].want(t, "kind", "")
	s.run(t, "", "helm", "rollback", "ottla")
	s.get(t, "secrets")["Secret/ottla-admin"].want(t, "data.password", password)
	s.run(t, "", "kubectl", "delete", "secret/ottla-admin")
	refused("store: s3://bucket/a", "must not be named ottla-admin")
	s.run(t, "", "kubectl", "create", "secret", "generic", "ottla-admin", "--from-literal=username=admin", "--from-literal=password=old")
	s.deploy(t, "upgrade", "store: s3://bucket/a")["Secret/ottla-admin"].want(t, "data.password", "b2xk")
}

// testDatabaseChange adds and removes a database while pods are ready. Each is an ordinary rolling update.
func testDatabaseChange(t *testing.T, s site) {
	if !longtest.Enabled() {
		t.Skip("needs LONG_TESTS=1")
	}
	s = s.in(t, "database-change")
	s.deploy(t, "install", bucket)
	s.run(t, "", "kubectl", "patch", "statefulset/ottla", "--subresource=status", "-p", `{"status": {"replicas": 3, "readyReplicas": 3}}`)
	for _, values := range []string{bucket + "database: {secret: db}", bucket} {
		pod := fmt.Sprint(s.deploy(t, "upgrade", values)["StatefulSet/ottla"])
		if got, want := strings.Contains(pod, "OTTLA_STORE_LOG"), values != bucket; got != want {
			t.Errorf("after an upgrade to %q, the pods have a database: %t, want %t", values, got, want)
		}
	}
}

// testOldDisk installs over a disk whose secret is gone. A generated password would not work.
func testOldDisk(t *testing.T, s site) {
	if !longtest.Enabled() {
		t.Skip("needs LONG_TESTS=1")
	}
	s = s.in(t, "old-disk")
	s.run(t, `apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data-ottla-0}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}
`, "kubectl", "create", "--validate=false", "-f", "-")
	_, err := s.helm("install", "")
	wantError(t, err, "the disk data-ottla-0 exists without the secret ottla-admin")
	s.deploy(t, "install", "auth: {secret: mine}")
}
