{{/* Templates that take a "set" get a dictionary of: root; name, of the StatefulSet; component; values, those of namesrv or of a group. */}}

{{- define "tenon.domain" -}}
{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "tenon.selector" -}}
app.kubernetes.io/name: tenon
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- with .group }}
tenon/group: {{ . | quote }}
{{- end }}
{{- end }}

{{- define "tenon.metadata" -}}
name: {{ .name }}{{ .suffix }}
namespace: {{ .root.Release.Namespace }}
labels:
  {{- include "tenon.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .root.Release.Service }}
{{- end }}

{{/* A Service of a set, with port and target. With outside, of the type that outside.type names. */}}
{{- define "tenon.service" -}}
{{- $outside := .root.Values.outside }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "tenon.metadata" . | nindent 2 }}
  {{- if and .outside $outside.annotations }}
  annotations: {{ toJson $outside.annotations }}
  {{- end }}
spec:
  {{- if .outside }}
  type: {{ $outside.type }}
  {{- else if .headless }}
  clusterIP: None
  # Nodes find each other before any is ready.
  publishNotReadyAddresses: true
  {{- end }}
  selector:
    {{- include "tenon.selector" . | nindent 4 }}
  ports:
    - name: {{ .target }}
      port: {{ int .port }}
      targetPort: {{ .target }}
      {{- if and .outside (eq $outside.type "NodePort") }}
      nodePort: {{ int .port }}
      {{- end }}
{{- end }}

{{- define "tenon.tls.toml" -}}
{{- if .Values.tls.secretName }}
[tls]
mode = "enforcing"
certificate = "/etc/tenon-tls/tls.crt"
key = "/etc/tenon-tls/tls.key"
{{- end }}
{{- end }}

{{- define "tenon.container" -}}
{{- if and (not .Values.image.tag) (eq .Chart.AppVersion "0.0.0") }}{{ fail "this chart is not that of a release; set image.tag" }}{{ end -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* All objects of a set. It also has: config, the text of its file; ports, by name; env, a list. */}}
{{- define "tenon.set" -}}
{{- $all := .root.Values }}
{{- $broker := eq .component "broker" }}
{{- if gt (len .name) 50 }}{{ fail (printf "%s is longer than 50 characters; shorten the name of the release or the group" .name) }}{{ end }}
{{- include "tenon.service" (merge (dict "suffix" "-pods" "headless" true "port" .ports.remoting "target" "remoting") .) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "tenon.metadata" . | nindent 2 }}
data:
  tenon.toml: |
    {{- .config | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "tenon.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "tenon.selector" . | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "tenon.metadata" . | nindent 2 }}
spec:
  serviceName: {{ .name }}-pods
  replicas: {{ .values.replicas }}
  # No node of a group is ready before the others run. Upgrades still take one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .values.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "tenon.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "tenon.selector" . | nindent 8 }}
      annotations: {{ merge (dict "checksum/config" (sha256sum .config)) (.values.podAnnotations | default dict) | toJson }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .values.terminationGracePeriodSeconds | default 30 }}
      imagePullSecrets: {{ toJson $all.image.pullSecrets }}
      nodeSelector: {{ toJson .values.nodeSelector }}
      tolerations: {{ toJson .values.tolerations }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 10911
        runAsGroup: 10911
        fsGroup: 10911
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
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
          {{- include "tenon.container" .root | nindent 10 }}
          command: [sh, -c, "[ -s plain_acl.yml ] || { umask 077 && cat /etc/tenon-accounts/plain_acl.yml >plain_acl.yml; }"]
          workingDir: /var/lib/tenon
          resources: {{ toJson .values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/tenon}
            - {name: accounts, mountPath: /etc/tenon-accounts, readOnly: true}
      {{- end }}
      containers:
        - name: {{ .component }}
          {{- include "tenon.container" .root | nindent 10 }}
          command: [tenon-{{ .component }}, --config, /etc/tenon/tenon.toml]
          env:
            {{- range .env }}
            - {{ toJson . }}
            {{- end }}
            {{- range $name, $value := .values.env }}
            - {name: {{ $name | quote }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}}
            {{- end }}
          ports:
            {{- range $name, $port := .ports }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
          # The port opens before the store recovers, so a long recovery needs no startup probe.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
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
        {{- with $all.accounts.secretName }}
        - {name: accounts, secret: {secretName: {{ . | quote }}, defaultMode: 288}}
        {{- end }}
  {{- if $broker }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources: {requests: {storage: {{ .values.storage.size }}}}
  {{- end }}
{{- end }}
