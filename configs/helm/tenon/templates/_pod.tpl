{{- define "tenon.container" -}}
{{- if and (not .Values.image.tag) (eq .Chart.AppVersion "0.0.0") }}{{ fail "this chart is not that of a release; set image.tag" }}{{ end -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "tenon.pod.common" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .root.Values.image.pullSecrets }}
nodeSelector: {{ toJson .values.nodeSelector }}
tolerations: {{ toJson .values.tolerations }}
securityContext:
  runAsNonRoot: true
  {{- $runAs := .root.Values.runAs | default "auto" }}
  {{- if eq (toString $runAs) "auto" }}
  {{- $runAs = .root.Capabilities.APIVersions.Has "security.openshift.io/v1" | ternary "assigned" 10911 }}
  {{- end }}
  {{- if ne (toString $runAs) "assigned" }}
  runAsUser: {{ int $runAs }}
  runAsGroup: {{ int $runAs }}
  fsGroup: {{ int $runAs }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* With these the tool needs no options. Name servers do not get the administrator's account. */}}
{{- define "tenon.tool.env" -}}
- {name: NAMESRV_ADDR, value: "{{ .root.Release.Name }}-namesrv-pods.{{ include "tenon.domain" .root }}:9876"}
{{- if .root.Values.tls.secretName }}
- {name: TENON_CLIENT_TLS_CA, value: /etc/tenon-tls/ca.crt}
{{- end }}
{{- with and (ne .component "namesrv") .root.Values.accounts.secretName }}
- {name: TENON_ACCESS_KEY, valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: accessKey}}}
- {name: TENON_SECRET_KEY, valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: secretKey}}}
{{- end }}
{{- end }}

{{/* The pod template of a set. */}}
{{- define "tenon.pod" -}}
{{- $all := .root.Values }}
{{- $broker := eq .component "broker" }}
{{- $grace := int (.values.terminationGracePeriodSeconds | default 30) }}
{{- $wait := and $broker (gt (int .values.replicas) 1) | ternary (int (dig "majorityWaitSeconds" 3600 .values)) 0 -}}
metadata:
  labels:
    {{- include "tenon.selector" . | nindent 4 }}
  annotations: {{ merge (dict "checksum/config" (sha256sum .config)) (.values.podAnnotations | default dict) | toJson }}
spec:
  {{- include "tenon.pod.common" . | nindent 2 }}
  {{- with and $broker ($all.archive).serviceAccountName }}
  serviceAccountName: {{ . | quote }}
  {{- end }}
  terminationGracePeriodSeconds: {{ add $grace $wait }}
  affinity:
    podAntiAffinity:
      {{- $own := dict "matchLabels" (include "tenon.selector" . | fromYaml) }}
      {{- $node := dict "labelSelector" $own "topologyKey" "kubernetes.io/hostname" }}
      {{- if eq .values.antiAffinity "required" }}
      requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $node }}]
      {{- end }}
      preferredDuringSchedulingIgnoredDuringExecution:
        - {weight: 100, podAffinityTerm: {{ toJson $node }}}
        - {weight: 50, podAffinityTerm: {labelSelector: {{ toJson $own }}, topologyKey: topology.kubernetes.io/zone}}
  {{- if and $broker $all.accounts.secretName }}
  # A broker writes its account file, so it gets a copy. Once the group has accounts, they replace it.
  initContainers:
    - name: accounts
      {{- include "tenon.container" .root | nindent 6 }}
      command: [sh, -c, "[ -s plain_acl.yml ] || { umask 077 && cat /etc/tenon-accounts/plain_acl.yml >plain_acl.yml; }"]
      workingDir: /var/lib/tenon
      resources: {{ toJson .values.resources }}
      volumeMounts:
        - {name: data, mountPath: /var/lib/tenon}
        - {name: accounts, mountPath: /etc/tenon-accounts, readOnly: true}
  {{- end }}
  containers:
    - name: {{ .component }}
      {{- include "tenon.container" .root | nindent 6 }}
      command: [tenon-{{ .component }}, --config, /etc/tenon/tenon.toml]
      env:
        {{- range concat .env (include "tenon.tool.env" . | fromYamlArray) }}
        {{- if not (hasKey ($.values.env | default dict) .name) }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
        {{- range $name, $value := .values.env }}
        - {name: {{ $name | quote }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}}
        {{- end }}
      ports:
        {{- range $name, $port := .ports }}
        - {name: {{ $name }}, containerPort: {{ $port }}}
        {{- end }}
      {{- if $wait }}
      {{- $arguments := concat (list $wait (add1 (div .values.replicas 2))) .podServices | toStrings }}
      lifecycle: {preStop: {exec: {command: {{ concat (list "sh" "/etc/tenon/keep-majority.sh") $arguments | toJson }}}}}
      {{- else if not $broker }}
      # It serves until every node has taken it out of the Service.
      lifecycle: {preStop: {exec: {command: [sleep, "5"]}}}
      {{- end }}
      # The port opens before the store recovers, so a long recovery needs no startup probe.
      livenessProbe:
        httpGet: {path: /healthz, port: http}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
        terminationGracePeriodSeconds: {{ $grace }}
      # Often, because a node that stops serves its group port for only 3 s more.
      readinessProbe:
        httpGet: {path: /readyz, port: http}
        periodSeconds: 1
        timeoutSeconds: 2
        failureThreshold: 2
      resources: {{ toJson .values.resources }}
      volumeMounts:
        - {name: config, mountPath: /etc/tenon, readOnly: true}
        - {name: data, mountPath: /var/lib/tenon}
        - {name: tmp, mountPath: /tmp}
        {{- if $all.tls.secretName }}
        - {name: tls, mountPath: /etc/tenon-tls, readOnly: true}
        {{- end }}
        {{- if and $broker ($all.mirror).caSecretName }}
        - {name: mirror, mountPath: /etc/tenon-mirror, readOnly: true}
        {{- end }}
        {{- if and $all.accounts.secretName (not $broker) }}
        - {name: accounts, mountPath: /etc/tenon-accounts, readOnly: true}
        {{- end }}
  volumes:
    - {name: config, configMap: {name: {{ .name }}}}
    - {name: tmp, emptyDir: {}}
    {{- if not $broker }}
    - {name: data, emptyDir: {}}
    {{- end }}
    {{- with $all.tls.secretName }}
    - {name: tls, secret: {secretName: {{ . | quote }}, defaultMode: 288}} # 0440
    {{- end }}
    {{- with and $broker ($all.mirror).caSecretName }}
    - {name: mirror, secret: {secretName: {{ . | quote }}, defaultMode: 288}}
    {{- end }}
    {{- with $all.accounts.secretName }}
    - {name: accounts, secret: {secretName: {{ . | quote }}, defaultMode: 288}}
    {{- end }}
{{- end }}
