package test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

const jobValues = bucket + `
database: {secret: db, passwordKey: password, caConfigMap: authority, caKey: bundle.pem}
tls: {secret: certificate}
external: {type: LoadBalancer, host: 'k{n}'}
serviceAccount: {annotations: {azure.workload.identity/client-id: id}}
commonLabels: {team: data, app.kubernetes.io/name: ottla}
podLabels: {azure.workload.identity/use: "true"}
podAnnotations: {azure.workload.identity/skip-containers: proxy}
nodeSelector: {pool: kafka}
env: [{name: AWS_REGION, value: eu-central-1}]
envFrom: [{secretRef: {name: keys}}]
extraVolumes: [{name: more, configMap: {name: more}}]
extraVolumeMounts: [{name: more, mountPath: /more}]
sidecars:
  - name: proxy
    image: proxy
    resources: {requests: {cpu: 10m}, limits: {memory: 64Mi}}
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
`

// renderJob follows the manual: it renders the Job from the values of the installed release.
func (s site) renderJob(t *testing.T, claim string, args ...string) string {
	t.Helper()
	job, err := json.Marshal(map[string]any{"args": args, "claim": claim})
	must(t, err)
	values := s.run(t, "", "helm", "get", "values", "ottla", "-o", "yaml")
	rendered, err := s.helm("template", values, "--show-only", "templates/job.yaml", "--set-json", "job="+string(job))
	must(t, err)
	return rendered
}

// createJob returns the Job as the server has stored it.
func (s site) createJob(t *testing.T, rendered string) object {
	t.Helper()
	for _, job := range parse(t, s.run(t, rendered, "kubectl", "create", "-o", "yaml", "-f", "-")) {
		return job
	}
	t.Fatal("the server has created no Job")
	return object{}
}

func testJob(t *testing.T, s site) {
	const pod, reason = "spec.template.spec.", "job cannot be part of a release"
	_, err := s.helm("install", jobValues, "--set", "job.args={cluster,check}")
	wantError(t, err, reason)
	_, err = s.helm("install", jobValues)
	must(t, err)
	objects := s.deploy(t, "upgrade", "", "--reuse-values", "--set", "replicas=0", "--set", "external.spareServices=3")
	objects["StatefulSet/ottla"].want(t, "spec.replicas", "0")
	objects["Service/ottla-external-2"].want(t, "spec.type", "LoadBalancer")
	_, err = s.helm("upgrade", jobValues, "--set", "job.args={cluster,check}")
	wantError(t, err, reason)

	rendered := s.renderJob(t, "", "cluster", "move-log", "--log", "", `a "b"; $(POD) $$`, "1e3")
	_, err = s.try(rendered, "kubectl", "apply", "-f", "-")
	wantError(t, err, "generate name")
	job := s.createJob(t, rendered)
	job.want(t, "spec.backoffLimit", "0")
	job.want(t, pod+"restartPolicy", "Never")
	job.want(t, container+".command", "")
	job.want(t, container+".args", `[cluster move-log --log  a "b"; $$(POD) $$$$ 1e3]`)
	job.want(t, pod+"containers.1", "")
	job.want(t, pod+"initContainers.0.restartPolicy", "Always")
	checkPod(t, job.at("spec.template"), false)

	set := objects["StatefulSet/ottla"]
	for _, path := range []string{
		"serviceAccountName", "securityContext", "volumes", "nodeSelector", "containers.0.image", "containers.0.envFrom",
		"containers.0.volumeMounts", "containers.0.securityContext", "containers.0.resources",
	} {
		if set.at(pod+path).value == nil {
			t.Errorf("the brokers have no %s", path)
		}
		job.want(t, pod+path, set.at(pod+path).String())
	}
	var env []any
	for _, v := range set.at(container + ".env").list() {
		if v.at("name").String() != "INSTALLED_STORE" {
			env = append(env, v.value)
		}
	}
	job.want(t, container+".env", object{env}.String())
	for _, path := range []string{"spec.template.metadata.labels", "spec.template.metadata.annotations"} {
		if !strings.Contains(job.at(path).String(), "azure.workload.identity/") {
			t.Errorf("%s is %s, without the entry for the workload identity", path, job.at(path))
		}
	}
	checkNotSelected(t, job, objects)
	checkDatabaseFiles(t, set)
}

func checkNotSelected(t *testing.T, job object, objects map[string]object) {
	t.Helper()
	labels, _ := job.at("spec.template.metadata.labels").value.(map[string]any)
	for _, name := range []string{
		"Service/ottla", "Service/ottla-bootstrap", "Service/ottla-external", "Service/ottla-external-0",
		"PodDisruptionBudget/ottla", "StatefulSet/ottla",
	} {
		path := "spec.selector.matchLabels"
		if strings.HasPrefix(name, "Service/") {
			path = "spec.selector"
		}
		selector, _ := objects[name].at(path).value.(map[string]any)
		if len(selector) == 0 {
			t.Errorf("%s has no selector", name)
		}
		for key := range selector {
			if labels[key] != nil {
				t.Errorf("the pod of the Job has the label %s, which %s selects", key, name)
			}
		}
	}
}

// projectedFiles returns the source, as NAME/KEY, of each file that a pod gets as an item of a secret or a ConfigMap.
func projectedFiles(workload object) map[string]string {
	files := map[string]string{}
	volumes := workload.at("spec.template.spec.volumes").list()
	for _, mount := range workload.at(container + ".volumeMounts").list() {
		i := slices.IndexFunc(volumes, func(v object) bool { return v.at("name").String() == mount.at("name").String() })
		if i < 0 || mount.at("subPath").value != nil { // A file under subPath would not follow its source.
			continue
		}
		name := volumes[i].at("secret.secretName").String() + volumes[i].at("configMap.name").String()
		for _, item := range append(volumes[i].at("secret.items").list(), volumes[i].at("configMap.items").list()...) {
			files[mount.at("mountPath").String()+"/"+item.at("path").String()] = name + "/" + item.at("key").String()
		}
	}
	return files
}

func checkDatabaseFiles(t *testing.T, set object) {
	t.Helper()
	env := podEnv(t, set, 0)
	wantEnv(t, env, "PGSSLMODE=verify-full", "PGPASSWORD=db/password")
	for name, want := range map[string]string{"PGPASSWORD_FILE": "db/password", "PGSSLROOTCERT": "authority/bundle.pem"} {
		if got := projectedFiles(set)[env[name]]; got != want {
			t.Errorf("%s is %q, which holds %q; want %s", name, env[name], got, want)
		}
	}
}

func TestJobOfSingleBroker(t *testing.T) {
	out, err := newSite(t).helm("template", "job: {args: [restore, /claim/ottla, --data, /data/ottla], claim: backup}", "--show-only", "templates/job.yaml")
	must(t, err)
	for _, want := range []string{
		`claimName: "data-ottla-0"`, `claimName: "backup"`, "mountPath: /claim", "fsGroup: 65532",
		`- "--data"`, "mountPath: /data", "mountPath: /tmp", "name: TMPDIR",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the Job lacks %s:\n%s", want, out)
		}
	}
}
