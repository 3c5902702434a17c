package test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"ottla/internal/base/longtest"
)

const (
	bucket   = "store: s3://bucket/a\n"
	secured  = bucket + "tls: {secret: certificate}\n"
	tooSmall = "needs at least 512Mi"
)

// wrongValues pairs values with a part of the reason. The short run tries the first wrongValuesShort.
var wrongValues = [][2]string{
	{"replica: 3", "'replica' not allowed"},
	{"replicas: 3", "replicas above 1 need store"},
	{"resources: {limits: {memory: 512M}}", tooSmall},
	{secured + "replicas: 11\nexternal: {type: NodePort, host: a, port: '3100{n}'}", "gives 310010 for pod 10"},
	{"external: {type: LoadBalancer, host: a}", "external.allowInsecure"},
	{"config: {log.dir: /x}", "config cannot set log.dir"},

	{"auth: {enable: false}", "'enable' not allowed"},
	{"auth: {enabled: 'false'}", "/auth/enabled"},
	{"auth: {enabled: null}", "'enabled'"},
	{"auth: {enabled: false, secret: mine}", "auth.secret has no effect"},
	{"replicas: -1", "/replicas"},
	{"volumes: 3", "volumes needs store"},
	{"database: {secret: db}", "database.secret needs store"},
	{bucket + "database: {passwordKey: p}", "needs database.secret"},
	{bucket + "database: {caSecret: ca}", "caSecret needs database.secret"},
	{bucket + "database: {secret: db, caSecret: a, caConfigMap: b}", "only one of"},
	{bucket + "database: {secret: db, caKey: a}", "caKey needs"},
	{"job: {claim: backup}", "needs job.args"},
	{"job: {args: [serve]}", "cannot run a broker"},
	{"job: {args: [/ottla, check]}", "the words after ottla"},
	{"job: {args: cluster check}", "/job/args"},
	{bucket + "volumes: 257", "/volumes"},
	{bucket + "cache: 1Mi", "at least 64Mi"},
	{bucket + "persistence: {storageClass: fast}", "has no effect with store"},
	{bucket + "resources: {limits: {ephemeral-storage: 2Gi}}", "would be evicted"},
	{"store: /mnt/shared", "s3://BUCKET/PREFIX"},
	{"store: azblob://account", "azblob://ACCOUNT/CONTAINER/PREFIX"},
	{"store: azblob://account/container?sig=secret", "azblob://ACCOUNT/CONTAINER/PREFIX"},
	{"store: s3://key:secret@bucket/a", "s3://BUCKET/PREFIX"},
	{"persistence: {size: 20}", "at least 1G"},
	{"fullnameOverride: 1st", "must start with a letter"},
	{"podLabels: {app.kubernetes.io/name: other}", "selects the pods"},
	{"commonLabels: {app.kubernetes.io/instance: other}", "selects the pods"},
	{"enabled: false", "condition: ottla.enabled"},
	{"serviceAccount: {create: false, annotations: {a: b}}", "annotate the existing account"},
	{bucket + "persistence: {existingClaim: a}", "existingClaim has no effect with store"},
	{"persistence: {existingClaim: a, storageClass: fast}", "no effect with persistence.existingClaim"},
	{"readinessProbe: {httpGet: {path: /}}", "httpGet"},
	{"image: {digest: abc}", "/image/digest"},
	{"external: {waitForAddress: true}", "need store"},
	{bucket + "external: {spareServices: 1}", "without external.type"},
	{secured + "external: {type: NodePort, host: k, port: '3100{n}', spareServices: 8}", "gives 310010 for pod 10"},
	{secured + "external: {type: NodePort, host: k, port: '3100{n}', loadBalancerClass: a}", "needs external.type LoadBalancer"},

	{"resources: {limits: {memory: 511Mi}}", tooSmall},
	{"resources: {limits: {memory: 0.49Gi}}", tooSmall},
	{"resources: {limits: {memory: 0.5G}}", tooSmall},
	{"resources: {limits: {memory: 524287Ki}}", tooSmall},
	{"resources: {limits: {memory: 536870911}}", tooSmall},
	{"resources: {limits: {memory: '5e8'}}", tooSmall},
	{"resources: {limits: {memory: 1024m}}", tooSmall},
	{"resources: {limits: {memory: 0}}", tooSmall},
	{"resources: {limits: {memory: 1GB}}", "not a size"},
	{"resources: {limits: {memory: -1Gi}}", "not a size"},
	{"resources: {limits: {memory: 9Ei}}", "too large"},
	{"resources: {limits: {memroy: 1Gi}}", "memroy"},
	{"resources: {requests: {memory: 2Gi}}", "above resources.limits.memory"},

	{secured + "auth: {enabled: false}\nexternal: {type: LoadBalancer, host: 'k{n}'}", "external.allowInsecure"},
	{secured + "external: {host: 'k{n}'}", "without external.type"},
	{secured + "external: {type: Ingress}", "/external/type"},
	{secured + "external: {type: LoadBalancer}", "external.host is"},
	{secured + "external: {type: LoadBalancer, host: 'k{n}:9094'}", "without a port"},
	{secured + "external: {type: LoadBalancer, host: 'k{i}'}", "external.host is"},
	{secured + "external: {type: LoadBalancer, host: k}", "its own address"},
	{secured + "external: {type: LoadBalancer, host: k, port: '6553{n}'}\nreplicas: 7", "gives 65536 for pod 6"},
	{secured + "external: {type: LoadBalancer, host: k, port: '{n}9094'}", "gives 09094 for pod 0"},
	{secured + "external: {type: LoadBalancer, host: 'k{n}', bootstrap: {annotations: {a: 'k{n}'}}}", "cannot contain {n}"},
	{secured + "external: {type: NodePort, host: 'k{n}'}", "needs external.port"},
	{secured + "external: {type: NodePort, host: 'k{n}', port: 31000}", "its own node port"},
	{secured + "external: {type: NodePort, host: k, port: '909{n}'}", "not a node port"},
	{secured + "external: {type: NodePort, host: k, port: '3100{n}', bootstrap: {port: 31001}}", "also the port of pod 1"},
	{secured + "external: {type: NodePort, host: k, port: '3100{n}', bootstrap: {port: 9094}}", "not a node port"},
	{secured + "external: {type: NodePort, host: k, port: '3100{n}', sourceRanges: [10.0.0.0/8]}", "does not restrict"},

	{"config: {advertised: {listeners: 'a:1'}}", "config cannot set advertised.listeners"},
	{"config: {store: s3://bucket/a}", "config cannot set store"},
	{"config: {authorizer.class.name: ''}", "auth.acls"},
	{bucket + "config: {store.peer.port: 1}", "the chart sets it"},
	{"config: {num.partition: 3}", "not a key"},
	{"config: {num.partitions: 0}", "a whole number from 1"},
	{"config: {log.retention.ms: 7d}", "a whole number"},
	{"config: {log.retention.ms: '9223372036854775808'}", "a whole number"},
	{"config: {log.retention.ms: 9223372036854775807}", "put it in quotes"},
	{"config: {num.partitions: 1, num: {partitions: 2}}", "has two values"},
	{"config: {console: off}", "unless they are quoted"},
	{"config: {super.users: [a, b]}", "write a list as"},
	{"env: [{name: OTTLA_LISTENERS, value: ':1'}]", "env cannot set OTTLA_LISTENERS"},
	{"env: [{name: OTTLA_NUM_PARTITIONS, value: 1}]\nconfig: {num.partitions: 2}", "config.num.partitions sets it"},
	{"env: [{name: A, value: a}, {name: A, value: b}]", "listed twice"},
}

const wrongValuesShort = 6

func TestWrongValues(t *testing.T) {
	s := newSite(t)
	for _, c := range wrongValues[:longtest.Or(wrongValuesShort, len(wrongValues))] {
		t.Run(c[0], func(t *testing.T) {
			_, err := s.helm("template", c[0])
			wantError(t, err, c[1])
		})
	}
}

// rightValues has values, followed by variables that pod 0 must get.
var rightValues = [][]string{
	{"resources: {limits: {memory: 512Mi}}"},
	{"resources: {limits: {memory: 0.5Gi}}"},
	{"resources: {limits: {memory: 536870912}}"},
	{"resources: {limits: {memory: '1e9'}}"},
	{"replicas: 0\npersistence: {size: 100000000000, storageClass: fast}"},
	{"persistence: {storageClass: '-', annotations: {backup: daily}}\nstoreGuard: false"},
	{"serviceAccount: {name: mine}\nimage: {tag: v1+build, digest: 'sha256:" + strings.Repeat("0", 64) + "'}"},
	{"auth: {enabled: false}", "OTTLA_LISTENERS=PLAINTEXT://:9092", "OTTLA_AUTHORIZER_CLASS_NAME=", "OTTLA_BOOTSTRAP_USER="},
	{"auth: {enabled: false}\ntls: {secret: a}", "OTTLA_LISTENERS=SSL://:9092"},
	{"config: {sasl.enabled.mechanisms: 'SCRAM-SHA-256,PLAIN'}", "RPK_SASL_MECHANISM=SCRAM-SHA-256"},
	{"auth: {acls: false}", "OTTLA_LISTENERS=SASL_PLAINTEXT://:9092", "OTTLA_AUTHORIZER_CLASS_NAME="},
	{"external: {type: NodePort, host: '[2001:db8::1]', port: 31500, allowInsecure: true}",
		"OTTLA_LISTENER_SECURITY_PROTOCOL_MAP=EXTERNAL:SASL_PLAINTEXT"},
	{bucket + "external: {type: LoadBalancer, host: k, port: '1909{n}', tlsSecret: a, sourceRanges: [192.0.2.0/24]}",
		"OTTLA_LISTENERS=SASL_PLAINTEXT://:9092,EXTERNAL://:9094", "OTTLA_LISTENER_SECURITY_PROTOCOL_MAP=EXTERNAL:SASL_SSL"},
	{"store: gs://bucket/a", "OTTLA_STORE=gs://bucket/a"},
	{"store: azblob://account/container/a", "OTTLA_STORE=azblob://account/container/a"},
	{bucket + "cache: 1.5Gi\nvolumes: 12\nreplicas: 1", "OTTLA_STORE_CACHE_BYTES=1610612736", "OTTLA_STORE_VOLUMES=12"},
	{"config: {log.retention.ms: '9223372036854775807', log.retention.bytes: -1, log.cleaner.min.cleanable.ratio: 0.25}",
		"OTTLA_LOG_RETENTION_MS=9223372036854775807", "OTTLA_LOG_RETENTION_BYTES=-1", "OTTLA_LOG_CLEANER_MIN_CLEANABLE_RATIO=0.25"},
	{"config: {auto.create.topics.enable: false, console: 'off', super.users: 'User:a$$b;User:$(POD) \"c\"'}",
		"OTTLA_AUTO_CREATE_TOPICS_ENABLE=false", "OTTLA_CONSOLE=off", `OTTLA_SUPER_USERS=User:a$$b;User:$(POD) "c"`},
	{"config: {listener.name.sasl_plaintext.scram-sha-512.connections.max.reauth.ms: 3600000}",
		"OTTLA_LISTENER_NAME_SASL_PLAINTEXT_SCRAM_SHA_512_CONNECTIONS_MAX_REAUTH_MS=3600000"},
	{"env: [{name: A, value: 12345678}, {name: B, value: $(POD)}, {name: C, valueFrom: {secretKeyRef: {name: s, key: k}}}]",
		"A=12345678", "B=ottla-0", "C=s/k"},
	{bucket, "OTTLA_DEFAULTS=broker.rack=zone-of-node", "OTTLA_BROKER_RACK="},
	{bucket + "\nconfig: {broker.rack: mine}", "OTTLA_BROKER_RACK=mine"},
	{bucket + "\nenv: [{name: OTTLA_BROKER_RACK, value: mine}]", "OTTLA_BROKER_RACK=mine"},
	{bucket + "\nrack: b\nfirstId: 10", "OTTLA_BROKER_RACK=b"},
	{bucket + `
image: {repository: registry.example.com/ottla, tag: v1, pullPolicy: Always}
imagePullSecrets: [{name: registry}]
serviceAccount: {annotations: {eks.amazonaws.com/role-arn: role}}
podLabels: {team: a}
podAnnotations: {note: b}
podSecurityContext: {supplementalGroups: [1000660000]}
nodeSelector: {pool: kafka}
tolerations: [{key: kafka, operator: Exists}]
topologySpreadConstraints: [{maxSkew: 1, topologyKey: zone, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {team: a}}}]
priorityClassName: high
schedulerName: other
runtimeClassName: sandbox
dnsPolicy: ClusterFirst
hostAliases: [{ip: 192.0.2.1, hostnames: [bucket]}]
readinessGates: [{conditionType: example.com/registered}]
lifecycle: {preStop: {exec: {command: [/ottla, ready]}}}
updateStrategy: {type: OnDelete}
terminationGracePeriodSeconds: 120
podDisruptionBudget: {unhealthyPodEvictionPolicy: AlwaysAllow}
envFrom: [{secretRef: {name: keys}}]
extraVolumes: [{name: ca, configMap: {name: ca}}]
extraVolumeMounts: [{name: ca, mountPath: /ca}]`},
}

func testValues(t *testing.T, s site) {
	if !longtest.Enabled() {
		t.Skip("needs LONG_TESTS=1")
	}
	for i, c := range rightValues {
		t.Run(c[0], func(t *testing.T) {
			objects := s.in(t, fmt.Sprint("values-", i)).deploy(t, "install", c[0])
			wantEnv(t, podEnv(t, objects["StatefulSet/ottla"], 0), c[1:]...)
		})
	}
}

// The manual's examples must render, and its table must have every value.
func TestManual(t *testing.T) {
	guide, reference := read(t, "../../docs/operate/kubernetes.md"), read(t, "../../docs/reference/kubernetes.md")
	var values map[string]any
	must(t, yaml.Unmarshal([]byte(read(t, chart+"/values.yaml")), &values))
	for name := range values {
		if !regexp.MustCompile("(?m)^\\|[^|]*`" + name + "[.`]").MatchString(reference) {
			t.Errorf("the table of values lacks %s", name)
		}
	}
	s, examples := newSite(t), []string{}
	for _, block := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(guide, -1) {
		examples = append(examples, strings.TrimSpace(block[1]))
	}
	out, err := s.helm("template", strings.Join(examples, "\n"))
	must(t, err)
	parse(t, out)["Service/ottla-external-2"].want(t, "spec.type", "LoadBalancer")
}
