{{- /* Rejects wrong values that values.schema.json cannot recognize, or not explain. */ -}}
{{- define "ottla.check" -}}
{{- $v := .Values -}}
{{- $name := include "ottla.name" . -}}
{{- if not (include "ottla.unlessFalse" $v.enabled) -}}
  {{- fail (printf "enabled is false, but only a parent chart can omit this one; add \"condition: %s.enabled\" to its dependency" .Chart.Name) -}}
{{- end -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,48}[a-z0-9])?$" $name) -}}
  {{- fail (printf "%q cannot name the Services: it must start with a letter, and have at most 50 lower-case letters, digits and hyphens; choose another release name, or set fullnameOverride" $name) -}}
{{- end -}}
{{- range $key, $_ := $v.podLabels -}}
  {{- if hasKey (include "ottla.selector" $ | fromYaml) $key -}}
    {{- fail (printf "podLabels cannot set %s, which selects the pods" $key) -}}
  {{- end -}}
{{- end -}}
{{- range $key, $value := include "ottla.selector" . | fromYaml -}}
  {{- if ne (dig $key $value ($v.commonLabels | default dict)) $value -}}
    {{- fail (printf "commonLabels cannot change %s, which selects the pods" $key) -}}
  {{- end -}}
{{- end -}}
{{- if and $v.serviceAccount.annotations (not (include "ottla.unlessFalse" $v.serviceAccount.create)) -}}
  {{- fail "serviceAccount.annotations has no effect, because serviceAccount.create is false; annotate the existing account" -}}
{{- end -}}
{{- if and $v.auth.secret (not (include "ottla.userSecret" .)) -}}
  {{- fail "auth.secret has no effect, because auth.enabled or auth.firstUser is false" -}}
{{- end -}}
{{- $limits := $v.resources.limits | default dict -}}
{{- if hasKey $limits "memory" -}}
  {{- $bytes := include "ottla.bytes" (list "resources.limits.memory" $limits.memory) | int64 -}}
  {{- if lt $bytes 536870912 -}}
    {{- fail (printf "resources.limits.memory is too small: the broker needs at least 512Mi (536870912 bytes), and would get %d" $bytes) -}}
  {{- end -}}
  {{- with get ($v.resources.requests | default dict) "memory" -}}
    {{- if gt (include "ottla.bytes" (list "resources.requests.memory" .) | int64) $bytes -}}
      {{- fail "resources.requests.memory is above resources.limits.memory, so Kubernetes would create no pod" -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- include "ottla.checkStorage" . -}}
{{- include "ottla.checkInstalled" . -}}
{{- include "ottla.checkExternal" . -}}
{{- include "ottla.checkKeys" . -}}
{{- end -}}

{{- define "ottla.checkStorage" -}}
{{- $v := .Values -}}
{{- range $key := list "passwordKey" "caSecret" "caConfigMap" -}}
  {{- if and (get $v.database $key) (not $v.database.secret) -}}
    {{- fail (printf "database.%s needs database.secret" $key) -}}
  {{- end -}}
{{- end -}}
{{- if and $v.database.caSecret $v.database.caConfigMap -}}
  {{- fail "set only one of database.caSecret and database.caConfigMap" -}}
{{- else if and $v.database.caKey (not (or $v.database.caSecret $v.database.caConfigMap)) -}}
  {{- fail "database.caKey needs database.caSecret or database.caConfigMap" -}}
{{- end -}}
{{- if $v.store -}}
  {{- if not (regexMatch `^(s3://|gs://|azblob://[a-z0-9]+/)[-._a-zA-Z0-9]+(/[^?#]*)?$` $v.store) -}}
    {{- fail "store must have the form s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or azblob://ACCOUNT/CONTAINER/PREFIX; set the endpoint and the credentials with env or envFrom" -}}
  {{- end -}}
  {{- if lt (include "ottla.bytes" (list "cache" $v.cache) | int64) 67108864 -}}
    {{- fail "cache must be at least 64Mi" -}}
  {{- end -}}
  {{- range $key := list "storageClass" "existingClaim" "annotations" -}}
    {{- if get $v.persistence $key -}}
      {{- fail (printf "persistence.%s has no effect with store: a cluster has no persistent volumes" $key) -}}
    {{- end -}}
  {{- end -}}
  {{- with get ($v.resources.limits | default dict) "ephemeral-storage" -}}
    {{- $needed := include "ottla.diskMiB" $ | int64 -}}
    {{- if lt (include "ottla.bytes" (list "resources.limits.ephemeral-storage" .) | int64) (mul $needed 1048576) -}}
      {{- fail (printf "resources.limits.ephemeral-storage is below the %dMi that the cache and recent writes need, so pods would be evicted; raise it, or lower cache" $needed) -}}
    {{- end -}}
  {{- end -}}
{{- else if int .Values.firstId -}}
  {{- fail "firstId needs store: a single broker with another id would get a new, empty disk" -}}
{{- else if gt (include "ottla.replicas" . | int) 1 -}}
  {{- fail "replicas above 1 need store: brokers on separate disks do not form a cluster" -}}
{{- else if $v.volumes -}}
  {{- fail "volumes needs store; for the size of a single broker's disk, set persistence.size" -}}
{{- else if $v.database.secret -}}
  {{- fail "database.secret needs store: the database holds only the newest commits of a cluster" -}}
{{- else if or $v.external.waitForAddress $v.external.spareServices -}}
  {{- fail "external.waitForAddress and external.spareServices need store: a single broker takes nothing from others" -}}
{{- else if and $v.persistence.existingClaim (or $v.persistence.storageClass $v.persistence.annotations) -}}
  {{- fail "persistence.storageClass and persistence.annotations have no effect with persistence.existingClaim" -}}
{{- else if lt (include "ottla.bytes" (list "persistence.size" $v.persistence.size) | int64) 1000000000 -}}
  {{- fail "persistence.size must be at least 1G" -}}
{{- end -}}
{{- end -}}

{{- /* An upgrade must not leave the data behind, or hand out a password that does not work. */ -}}
{{- define "ottla.checkInstalled" -}}
{{- $generated := and (not .Values.auth.secret) (include "ottla.userSecret" .) -}}
{{- $newPassword := and $generated (not (lookup "v1" "Secret" .Release.Namespace $generated)) -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ottla.name" .) -}}
  {{- $store := "" -}}
  {{- $secret := "" -}}
  {{- range (first .spec.template.spec.containers).env -}}
    {{- if eq .name "OTTLA_STORE" }}{{ $store = .value | default "" | replace "$$" "$" }}{{ end -}}
    {{- if eq .name "RPK_PASS" }}{{ $secret = dig "valueFrom" "secretKeyRef" "name" "" . }}{{ end -}}
  {{- end -}}
  {{- /* With no ready pod, the old store may be a typing error that this upgrade corrects. */ -}}
  {{- $moved := and .status.readyReplicas (ne (trimSuffix "/" $store) (trimSuffix "/" $.Values.store)) -}}
  {{- if or $moved (ne (empty $store) (empty $.Values.store)) -}}
    {{- fail (printf "store would change from %q to %q, but an upgrade does not move the data; pass the values of the installation again, or install a new release" $store $.Values.store) -}}
  {{- end -}}
  {{- if and $secret $newPassword -}}
    {{- /* Helm would delete a secret under the generated name, because it is no longer part of the release. */ -}}
    {{- fail (printf "the first user came from the secret %s, and the broker would ignore a new password; set auth.secret to a secret with the current one, which must not be named %s" $secret $generated) -}}
  {{- end -}}
{{- else -}}
  {{- $claim := .Values.persistence.existingClaim | default (printf "data-%s-0" (include "ottla.name" .)) -}}
  {{- if and $newPassword (not .Values.store) (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $claim) -}}
    {{- fail (printf "the disk %s exists without the secret %s, and a broker that has users would ignore a new password; set auth.secret to a secret with the current username and password, or with any if the disk has no users" $claim $generated) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- define "ottla.checkExternal" -}}
{{- $v := .Values -}}
{{- $e := $v.external -}}
{{- if $e.type -}}
  {{- if not (or $e.allowInsecure (and $v.auth.enabled (or $v.tls.secret $e.tlsSecret))) -}}
    {{- fail "the external listener needs TLS (tls.secret or external.tlsSecret) and a login (auth.enabled); to open it without them, set external.allowInsecure=true" -}}
  {{- end -}}
  {{- $label := "[a-zA-Z0-9]([-a-zA-Z0-9]{0,61}[a-zA-Z0-9])?" -}}
  {{- if not (regexMatch (printf `^(%s(\.%s)*\.?|\[[0-9a-fA-F:]+\])$` $label $label) (replace "{n}" "0" $e.host)) -}}
    {{- fail (printf "external.host is %q; set it to the name or address at which clients reach a broker, without a port, such as kafka-{n}.example.com" $e.host) -}}
  {{- end -}}
  {{- if contains "{n}" (toJson $e.bootstrap.annotations) -}}
    {{- fail "external.bootstrap.annotations cannot contain {n}: that Service belongs to all pods" -}}
  {{- end -}}
  {{- $count := include "ottla.externalCount" . | int -}}
  {{- $pattern := include "ottla.externalPort" . -}}
  {{- $nodePort := eq $e.type "NodePort" -}}
  {{- if and $nodePort (not $e.port) -}}
    {{- fail "external.type NodePort needs external.port, such as \"3100{n}\", because each broker must advertise its port" -}}
  {{- else if and $nodePort $e.sourceRanges -}}
    {{- fail "external.sourceRanges does not restrict a NodePort; it needs external.type LoadBalancer" -}}
  {{- else if and $nodePort $e.loadBalancerClass -}}
    {{- fail "external.loadBalancerClass needs external.type LoadBalancer" -}}
  {{- else if and (gt $count 1) (not (contains "{n}" $pattern)) -}}
    {{- if $nodePort -}}
      {{- fail "external.port needs {n}: each broker must have its own node port" -}}
    {{- else if not (contains "{n}" $e.host) -}}
      {{- fail "external.host or external.port needs {n}: each broker must have its own address" -}}
    {{- end -}}
  {{- end -}}
  {{- $range := ternary $e.nodePortRange (list 1 65535) $nodePort -}}
  {{- $low := first $range | int -}}
  {{- $high := last $range | int -}}
  {{- $allowed := printf "%s from %d to %d" (ternary "a node port (external.nodePortRange)" "a port" $nodePort) $low $high -}}
  {{- $bootstrap := int $e.bootstrap.port -}}
  {{- if and $bootstrap (or (lt $bootstrap $low) (gt $bootstrap $high)) -}}
    {{- fail (printf "external.bootstrap.port is %d, which is not %s" $bootstrap $allowed) -}}
  {{- end -}}
  {{- range $n := untilStep (int .Values.firstId) (add .Values.firstId (max $count 1) | int) 1 -}}
    {{- $port := replace "{n}" (toString $n) $pattern -}}
    {{- if or (not (regexMatch "^[1-9][0-9]{0,4}$" $port)) (lt (atoi $port) $low) (gt (atoi $port) $high) -}}
      {{- fail (printf "external.port %q gives %s for pod %d, which is not %s" $pattern $port $n $allowed) -}}
    {{- else if and $nodePort (eq (atoi $port) $bootstrap) -}}
      {{- fail (printf "external.bootstrap.port %s is also the port of pod %d" $port $n) -}}
    {{- end -}}
  {{- end -}}
{{- else if or $e.host $e.port $e.annotations $e.tlsSecret $e.sourceRanges $e.bootstrap.port $e.bootstrap.annotations
  $e.loadBalancerClass $e.trafficPolicy $e.waitForAddress $e.spareServices -}}
  {{- fail "the values in external have no effect without external.type; set it to LoadBalancer or NodePort" -}}
{{- end -}}
{{- end -}}

{{- /* Kubernetes takes the last of two variables with one name, so config or env could undo what the chart set. */ -}}
{{- define "ottla.checkKeys" -}}
{{- $known := .Files.Get "files/keys.yaml" | fromYaml -}}
{{- $taken := dict -}}
{{- range include "ottla.env" . | fromYamlArray -}}
  {{- $_ := set $taken .name "the chart sets it" -}}
{{- end -}}
{{- range $use, $keys := dict
  "external, tls and auth" (list "listeners" "advertised.listeners" "listener.security.protocol.map")
  "replicas" (list "node.id" "broker.id")
  "persistence or cache" (list "log.dirs" "log.dir" "store.cache.bytes")
  "store" (list "store")
  "volumes" (list "store.volumes")
  "database.secret" (list "store.log")
  "resources.limits.memory" (list "memory.limit.bytes")
  "auth.secret" (ternary (list "bootstrap.user" "bootstrap.user.file") list (ne (include "ottla.userSecret" .) ""))
  "auth.acls" (ternary (list "authorizer.class.name") list .Values.auth.enabled) -}}
  {{- range $keys -}}
    {{- $_ := set $taken (include "ottla.variable" .) (print "the chart derives it from " $use) -}}
  {{- end -}}
{{- end -}}
{{- range $key, $text := include "ottla.config" . | fromJson -}}
  {{- $variable := include "ottla.variable" $key -}}
  {{- with get $taken $variable }}{{ fail (printf "config cannot set %s: %s" $key .) }}{{ end -}}
  {{- include "ottla.checkKey" (list $known $key $text) -}}
  {{- $_ := set $taken $variable (printf "config.%s sets it" $key) -}}
{{- end -}}
{{- $_ := set $taken "OTTLA_STORE_BALANCE_DELAY_MS" "set store.balance.delay.ms in config, so that rolling updates wait for it" -}}
{{- range .Values.env -}}
  {{- $name := .name -}}
  {{- with get $taken $name }}{{ fail (printf "env cannot set %s: %s" $name .) }}{{ end -}}
  {{- $_ := set $taken $name "it is listed twice" -}}
{{- end -}}
{{- end -}}

{{- /* A wrong key would otherwise show only as a pod that keeps restarting. Takes (list KEYS KEY TEXT). */ -}}
{{- define "ottla.checkKey" -}}
{{- $key := index . 1 -}}
{{- $text := last . | trim -}}
{{- $general := regexReplaceAll `^listener\.name\.[^.]+\.((plain|scram-sha-256|scram-sha-512|oauthbearer)\.)?` $key "" -}}
{{- if not (hasKey (first .) $general) -}}
  {{- fail (printf "config.%s is not a key of this version of Ottla; `ottla help keys` lists the keys" $key) -}}
{{- end -}}
{{- $rule := get (first .) $general -}}
{{- if not $text -}}
{{- else if $rule.choices -}}
  {{- if not (has (lower $text) (splitList "," (lower $rule.choices))) -}}
    {{- fail (printf "config.%s is %q; allowed: %s (YAML reads off, on, yes and no as booleans unless they are quoted)" $key $text $rule.choices) -}}
  {{- end -}}
{{- else if $rule.max -}}
  {{- $number := trimPrefix "+" $text -}}
  {{- if or (ne $number (toString (int64 $number))) (lt (int64 $number) (int64 $rule.min)) (gt (int64 $number) (int64 $rule.max)) -}}
    {{- fail (printf "config.%s is %q; allowed: a whole number from %s to %s" $key $text $rule.min $rule.max) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
