//go:build integration

package deploy

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/sextantdb/sextant/integration/proc"
)

var errCrashed = errors.New("the test killed the container")

// podWorker runs the only container of a Pod, probes it, and reports the Pod's status.
type podWorker struct {
	standIn *standIn
	pod     pod
	log     proc.Output
	started atomic.Pointer[containerSpec] // nil until the sandbox exists
	pid     atomic.Int64                  // of the container; 0 until it starts

	// Owned by the caller of report.
	ready                     bool
	startedAt, readyChangedAt time.Time

	// A send on crash kills the container, which then restarts at once in the same sandbox.
	crash    chan struct{}
	restarts atomic.Int32

	// The container gets its preStop hook and SIGTERM when deleted ends, and SIGKILL when killed ends.
	deleted, killed   context.Context
	markDeleted, kill context.CancelFunc
}

// containerSpec is a container with its references resolved.
type containerSpec struct {
	sandbox   *sandbox
	args, env []string
	mounts    []mount
}

func (c *containerSpec) command(args ...string) *exec.Cmd {
	return c.sandbox.command(append([]string{entrypoint}, args...), c.env, c.mounts)
}

func newPodWorker(ctx context.Context, s *standIn, p pod) *podWorker {
	w := &podWorker{standIn: s, pod: p, crash: make(chan struct{}), readyChangedAt: time.Now()}
	w.killed, w.kill = context.WithCancel(ctx)
	w.deleted, w.markDeleted = context.WithCancel(w.killed)
	return w
}

func (w *podWorker) terminate(grace time.Duration) {
	if grace == 0 {
		w.kill()
	} else if w.deleted.Err() == nil {
		w.markDeleted()
		time.AfterFunc(grace, w.kill)
	}
}

func (w *podWorker) path() string { return corePath + "/pods/" + w.pod.Metadata.Name }

func (w *podWorker) run() {
	if err := w.runSandbox(); err != nil && w.deleted.Err() == nil {
		w.standIn.fail(fmt.Errorf("pod %s: %w", w.pod.Metadata.Name, err))
	}
	<-w.deleted.Done()
	// This fails only if the Pod has been removed already.
	_, _ = w.standIn.api.request(http.MethodDelete, w.path(), fmt.Sprintf(`{"gracePeriodSeconds": 0, "preconditions": {"uid": %q}}`, w.pod.Metadata.UID))
	if dir := os.Getenv("SOAK_DIR"); dir != "" {
		_ = os.WriteFile(filepath.Join(dir, w.pod.Metadata.Name+"-"+w.pod.Metadata.UID[:8]+".log"), []byte(w.log.String()), 0o600)
	}
}

func (w *podWorker) runSandbox() error {
	binary, pulled := w.standIn.images.Load(w.pod.Spec.Containers[0].Image)
	for ; ; time.Sleep(syncInterval) {
		if _, held := w.standIn.held.Load(w.pod.Metadata.Name); pulled && !held {
			break
		} else if w.deleted.Err() != nil {
			return nil
		}
	}
	box, err := w.standIn.network.newSandbox()
	if err != nil {
		return err
	}
	defer box.close()
	box.binary = binary.(string)
	spec, err := w.resolve(box)
	if err != nil {
		return err
	}
	w.started.Store(spec)
	for err = w.runContainer(spec); errors.Is(err, errCrashed); err = w.runContainer(spec) {
		w.restarts.Add(1)
	}
	phase := "Succeeded"
	if err != nil {
		phase = "Failed"
	}
	w.report(phase, false)
	if w.pod.Spec.RestartPolicy == "Never" {
		return nil
	}
	// A kubelet would restart the container, but no scenario should make a server exit by itself.
	return errors.Join(err, fmt.Errorf("the container exited:\n%s", proc.Tail(w.log.String(), 30)))
}

func (w *podWorker) runContainer(spec *containerSpec) error {
	cmd := spec.command(spec.args...)
	cmd.Stdout, cmd.Stderr = &w.log, &w.log
	if err := proc.Start(cmd); err != nil {
		return err
	}
	w.pid.Store(int64(cmd.Process.Pid))
	w.startedAt = time.Now()
	defer context.AfterFunc(w.deleted, func() {
		w.preStop(spec)
		_ = cmd.Process.Signal(syscall.SIGTERM)
	})()
	defer context.AfterFunc(w.killed, func() { _ = cmd.Process.Kill() })()

	c := w.pod.Spec.Containers[0]
	w.report("Running", c.ReadinessProbe == nil)
	running, stopProbes := context.WithCancel(context.Background())
	defer stopProbes()
	probed := make(chan struct{})
	go func() {
		defer close(probed)
		w.probe(running, c.ReadinessProbe, false, func(ready bool) { w.report("Running", ready) })
	}()
	go w.probe(running, c.LivenessProbe, true, func(bool) { _ = cmd.Process.Kill() })
	exited := make(chan error)
	go func() { exited <- cmd.Wait() }()
	var err error
	select {
	case err = <-exited:
	case <-w.crash:
		err = errors.Join(errCrashed, cmd.Process.Kill(), <-exited)
	}
	stopProbes()
	<-probed
	return err
}

// preStop runs the container's hook. As with a kubelet, a failure does not prevent the stop.
func (w *podWorker) preStop(spec *containerSpec) {
	argv := w.pod.Spec.Containers[0].Lifecycle.PreStop.Exec.Command
	if argv == nil || w.killed.Err() != nil {
		return
	}
	hook := spec.sandbox.command(argv, spec.env, spec.mounts)
	hook.Stdout, hook.Stderr = &w.log, &w.log
	if proc.Start(hook) == nil {
		defer context.AfterFunc(w.killed, func() { _ = hook.Process.Kill() })()
		_ = hook.Wait()
	}
}

// probe calls changed whenever the verdict of p differs from the last one, which starts as passing.
func (w *podWorker) probe(ctx context.Context, p *probe, passing bool, changed func(bool)) {
	if p == nil {
		return
	}
	var url string
	for _, port := range w.pod.Spec.Containers[0].Ports {
		if port.Name == p.HTTPGet.Port {
			url = fmt.Sprintf("http://%s:%d%s", w.started.Load().sandbox.ip, port.ContainerPort, p.HTTPGet.Path)
		}
	}
	client := http.Client{Timeout: time.Duration(p.TimeoutSeconds) * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Duration(p.PeriodSeconds) * time.Second):
		}
		failures++
		if res, err := client.Get(url); err == nil {
			_ = res.Body.Close()
			if res.StatusCode < http.StatusBadRequest {
				failures = 0
			}
		}
		if passing && failures >= p.FailureThreshold || !passing && failures == 0 {
			passing = !passing
			changed(passing)
		}
	}
}

func (w *podWorker) report(phase string, ready bool) {
	if ready != w.ready {
		w.ready, w.readyChangedAt = ready, time.Now()
	}
	status := map[bool]string{true: "True", false: "False"}[ready]
	_, err := w.standIn.api.request(http.MethodPatch, w.path()+"/status", fmt.Sprintf(`{"metadata": {"uid": %q}, "status": {
		"phase": %q, "podIP": %q, "podIPs": [{"ip": %[3]q}], "conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}],
		"containerStatuses": [{"name": "sextant", "state": {"running": {"startedAt": %q}}}]}}`,
		w.pod.Metadata.UID, phase, w.started.Load().sandbox.ip, status, w.readyChangedAt.UTC().Format(time.RFC3339), w.startedAt.UTC().Format(time.RFC3339)))
	if err != nil && w.deleted.Err() == nil {
		w.standIn.t.Logf("reporting the status: %v", err)
	}
}

// resolve fills in the environment, the $(NAME) references in the arguments, and the volumes.
func (w *podWorker) resolve(box *sandbox) (*containerSpec, error) {
	c, spec := w.pod.Spec.Containers[0], &containerSpec{sandbox: box}
	var references []string
	for _, v := range c.Env {
		value, err := w.envValue(v, box.ip)
		if err != nil {
			return nil, err
		}
		spec.env = append(spec.env, v.Name+"="+value)
		references = append(references, "$("+v.Name+")", value)
	}
	for _, arg := range c.Args {
		spec.args = append(spec.args, strings.NewReplacer(references...).Replace(arg))
	}
	dirs := map[string]string{}
	for _, v := range w.pod.Spec.Volumes {
		dir, err := w.volumeDir(v, filepath.Join(box.dir, "volume-"+v.Name))
		if err != nil {
			return nil, err
		}
		dirs[v.Name] = dir
	}
	for _, m := range c.VolumeMounts {
		spec.mounts = append(spec.mounts, mount{dirs[m.Name], m.MountPath, m.ReadOnly})
	}
	return spec, nil
}

func (w *podWorker) envValue(v envVar, ip string) (string, error) {
	if ref := v.ValueFrom.SecretKeyRef; ref != nil {
		s, err := get[secret](w.standIn.api, corePath+"/secrets/"+ref.Name)
		if ref.Optional {
			err = nil
		} else if err == nil && s.Data[ref.Key] == nil {
			err = fmt.Errorf("the Secret %s has no key %s", ref.Name, ref.Key)
		}
		return string(s.Data[ref.Key]), err
	}
	if v.ValueFrom.FieldRef == nil {
		return v.Value, nil
	}
	field := v.ValueFrom.FieldRef.FieldPath
	if label, ok := strings.CutPrefix(field, "metadata.labels['"); ok {
		return w.pod.Metadata.Labels[strings.TrimSuffix(label, "']")], nil
	}
	if value, ok := map[string]string{"metadata.name": w.pod.Metadata.Name, "spec.nodeName": w.pod.Spec.NodeName, "status.podIP": ip}[field]; ok {
		return value, nil
	}
	return "", fmt.Errorf("the stand-in does not support the field %s", field)
}

// volumeDir returns the directory of a claim, or creates dir with the contents of another volume.
func (w *podWorker) volumeDir(v volume, dir string) (string, error) {
	var files secret
	var err error
	switch {
	case v.PersistentVolumeClaim != nil:
		return w.standIn.attach(v.PersistentVolumeClaim.ClaimName, w.pod.Spec.NodeName)
	case v.Secret != nil:
		files, err = get[secret](w.standIn.api, corePath+"/secrets/"+v.Secret.SecretName)
	case v.ConfigMap != nil:
		var config struct{ Data map[string]string }
		config, err = get[struct{ Data map[string]string }](w.standIn.api, corePath+"/configmaps/"+v.ConfigMap.Name)
		files.Data = map[string][]byte{}
		for name, text := range config.Data {
			files.Data[name] = []byte(text)
		}
	case v.EmptyDir == nil:
		err = fmt.Errorf("the stand-in does not support the type of volume %s", v.Name)
	}
	err = errors.Join(err, os.MkdirAll(dir, 0o700))
	for name, data := range files.Data {
		err = errors.Join(err, os.WriteFile(dir+"/..next", data, 0o600), os.Rename(dir+"/..next", filepath.Join(dir, name)))
	}
	return dir, err
}

// refreshSecrets updates the mounted Secrets, as each kubelet does at a time of its own.
func (w *podWorker) refreshSecrets() error {
	for _, v := range w.pod.Spec.Volumes {
		if v.Secret != nil {
			if _, err := w.volumeDir(v, filepath.Join(w.started.Load().sandbox.dir, "volume-"+v.Name)); err != nil {
				return err
			}
		}
	}
	return nil
}
