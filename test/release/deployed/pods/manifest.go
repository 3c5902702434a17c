//go:build linux

package main

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"
)

// manifest holds the objects of a release that decide how its pods run.
type manifest struct {
	set        statefulSet
	services   []service
	configMaps map[string]map[string]string
	secrets    map[string]map[string]string
}

type metadata struct {
	Name                string
	Labels, Annotations map[string]string
}

type statefulSet struct {
	Metadata metadata
	Spec     struct {
		Replicas            int
		ServiceName         string `yaml:"serviceName"`
		PodManagementPolicy string `yaml:"podManagementPolicy"`
		Template            struct {
			Metadata metadata
			Spec     podSpec
		}
		Claims []struct{ Metadata metadata } `yaml:"volumeClaimTemplates"`
	}
}

type podSpec struct {
	Containers   []container
	Volumes      []volume
	Security     security       `yaml:"securityContext"`
	ServiceLinks *bool          `yaml:"enableServiceLinks"`
	GraceSeconds int            `yaml:"terminationGracePeriodSeconds"`
	Other        map[string]any `yaml:",inline"`
}

type security struct {
	User     *int `yaml:"runAsUser"`
	Group    *int `yaml:"runAsGroup"`
	FSGroup  *int `yaml:"fsGroup"`
	NonRoot  bool `yaml:"runAsNonRoot"`
	ReadOnly bool `yaml:"readOnlyRootFilesystem"`
}

type reference struct {
	Name, Key string
	Optional  bool
}

type container struct {
	Command, Args []string
	Env           []variable
	EnvFrom       []struct {
		Prefix    string
		Secret    *reference `yaml:"secretRef"`
		ConfigMap *reference `yaml:"configMapRef"`
	} `yaml:"envFrom"`
	Ports []struct {
		Name string
		Port int `yaml:"containerPort"`
	}
	Mounts []struct {
		Name     string
		Path     string `yaml:"mountPath"`
		SubPath  string `yaml:"subPath"`
		ReadOnly bool   `yaml:"readOnly"`
	} `yaml:"volumeMounts"`
	Resources map[string]map[string]string
	Security  security       `yaml:"securityContext"`
	Startup   *probe         `yaml:"startupProbe"`
	Readiness *probe         `yaml:"readinessProbe"`
	Liveness  *probe         `yaml:"livenessProbe"`
	Other     map[string]any `yaml:",inline"`
}

type variable struct {
	Name, Value string
	From        *struct {
		Field *struct {
			Path string `yaml:"fieldPath"`
		} `yaml:"fieldRef"`
		Resource  *struct{ Resource, Divisor string } `yaml:"resourceFieldRef"`
		Secret    *reference                          `yaml:"secretKeyRef"`
		ConfigMap *reference                          `yaml:"configMapKeyRef"`
	} `yaml:"valueFrom"`
}

type volume struct {
	Name     string
	EmptyDir *struct{} `yaml:"emptyDir"`
	Secret   *struct {
		Name  string `yaml:"secretName"`
		Mode  uint32 `yaml:"defaultMode"`
		Items []struct{ Key, Path string }
	}
}

type probe struct {
	HTTP     struct{ Path, Port, Scheme string } `yaml:"httpGet"`
	Delay    int                                 `yaml:"initialDelaySeconds"`
	Period   int                                 `yaml:"periodSeconds"`
	Timeout  int                                 `yaml:"timeoutSeconds"`
	Failures int                                 `yaml:"failureThreshold"`
}

type service struct {
	Metadata metadata
	Spec     struct {
		Type      string
		ClusterIP string `yaml:"clusterIP"`
		Unready   bool   `yaml:"publishNotReadyAddresses"`
		Selector  map[string]string
		Ports     []struct {
			Port     int
			Target   string `yaml:"targetPort"`
			NodePort int    `yaml:"nodePort"`
		}
	}
}

// irrelevant lists the fields of pods and containers that have no effect on a running process here. Any other field
// that this program does not interpret is an error.
var irrelevant = []string{
	"name", "image", "imagePullPolicy", "imagePullSecrets", "serviceAccountName", "automountServiceAccountToken",
	"affinity", "nodeSelector", "tolerations", "topologySpreadConstraints", "priorityClassName",
	"terminationMessagePolicy",
}

func parseManifest(text []byte) (*manifest, error) {
	m := &manifest{configMaps: map[string]map[string]string{}, secrets: map[string]map[string]string{}}
	for documents := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		var head struct {
			Kind     string
			Metadata metadata
			Data     map[string]string
		}
		err := documents.Decode(&document)
		if errors.Is(err, io.EOF) {
			return m, m.check()
		}
		if err == nil {
			err = document.Decode(&head)
		}
		switch head.Kind {
		case "StatefulSet":
			err = document.Decode(&m.set)
		case "Service":
			m.services = append(m.services, service{})
			err = document.Decode(&m.services[len(m.services)-1])
		case "ConfigMap":
			m.configMaps[head.Metadata.Name] = head.Data
		case "Secret":
			for key, encoded := range head.Data {
				value, decodeErr := base64.StdEncoding.DecodeString(encoded)
				head.Data[key] = string(value)
				err = errors.Join(err, decodeErr)
			}
			m.secrets[head.Metadata.Name] = head.Data
		}
		if err != nil {
			return nil, fmt.Errorf("the rendered chart: %w", err)
		}
	}
}

func (m *manifest) check() error {
	spec := &m.set.Spec.Template.Spec
	if len(spec.Containers) != 1 {
		return errors.New("the chart must have a StatefulSet with one container")
	}
	for _, other := range []map[string]any{spec.Other, spec.Containers[0].Other} {
		for name := range other {
			if !slices.Contains(irrelevant, name) {
				return fmt.Errorf("the pod has the field %s, which this check does not interpret", name)
			}
		}
	}
	return nil
}

// port returns the number of a port that is given by name or number.
func (c *container) port(name string) string {
	for _, p := range c.Ports {
		if p.Name == name {
			return strconv.Itoa(p.Port)
		}
	}
	return name
}

var references = regexp.MustCompile(`\$\$|\$\([^)]*\)`)

// expand replaces $(NAME) as Kubernetes does: $$ is a dollar sign, and a reference to an unknown variable remains.
func expand(text string, variables map[string]string) string {
	return references.ReplaceAllStringFunc(text, func(match string) string {
		if match == "$$" {
			return "$"
		}
		if value, found := variables[match[2:len(match)-1]]; found {
			return value
		}
		return match
	})
}

// byteCount converts a quantity such as 1Gi to a number.
func byteCount(quantity string) (string, error) {
	units := map[string]float64{"": 1, "k": 1e3, "M": 1e6, "G": 1e9, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30}
	parts := regexp.MustCompile(`^([0-9.]+)(\w*)$`).FindStringSubmatch(quantity)
	if parts == nil || units[parts[2]] == 0 {
		return "", fmt.Errorf("%q is not a quantity of bytes", quantity)
	}
	n, err := strconv.ParseFloat(parts[1], 64)
	return strconv.FormatInt(int64(n*units[parts[2]]), 10), err
}
