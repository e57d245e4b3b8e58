//go:build integration

package deploy

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sextantdb/sextant/cluster/node"
)

// syncInterval is how often the stand-in lists the objects. Polling keeps it free of a watch client.
const syncInterval = 300 * time.Millisecond

// standIn replaces what the control plane lacks: the kubelets, the volume provisioner, DNS and kube-proxy.
type standIn struct {
	t       *testing.T
	api     *controlPlane
	network *network
	volumes string // holds a directory for each PersistentVolume
	tasks   sync.WaitGroup

	listening map[string]bool // Service addresses; owned by the sync loop

	images   sync.Map               // the binary of each image; a Pod with another image stays pending
	held     sync.Map               // the names of Pods that stay pending
	staleDNS atomic.Pointer[string] // an additional line of the hosts file

	mu struct {
		sync.Mutex
		workers  map[string]*podWorker // by Pod UID, including deleted Pods
		backends map[string][]string   // ready endpoints by Service address
	}
}

func startStandIn(t *testing.T, api *controlPlane) *standIn {
	s := &standIn{t: t, api: api, network: newNetwork(t), volumes: t.TempDir(), listening: map[string]bool{}}
	s.mu.workers = map[string]*podWorker{}
	s.images.Store("sextant:"+node.Release(), s.network.binary)
	t.Cleanup(s.tasks.Wait)
	s.tasks.Go(func() {
		for ctx := api.ctx; ctx.Err() == nil; time.Sleep(syncInterval) {
			if err := errors.Join(s.syncVolumes(), s.syncPods(ctx), s.syncServices(ctx)); err != nil {
				s.fail(err)
			}
		}
	})
	return s
}

func (s *standIn) fail(err error) {
	if s.api.ctx.Err() == nil {
		s.api.abort()
		s.t.Errorf("stand-in: %v", err)
	}
}

// syncVolumes creates a PersistentVolume for each new claim. The controller manager binds them.
func (s *standIn) syncVolumes() error {
	claims, err := list[claim](s.api, corePath+"/persistentvolumeclaims")
	for _, c := range claims {
		name := "pv-" + c.Metadata.UID
		if os.Mkdir(filepath.Join(s.volumes, name), 0o700) != nil {
			continue // already provisioned
		}
		_, failed := s.api.request(http.MethodPost, "/api/v1/persistentvolumes", fmt.Sprintf(`{"metadata": {"name": %q}, "spec": {
			"accessModes": ["ReadWriteOnce"], "capacity": {"storage": %q}, "hostPath": {"path": %q}, "storageClassName": %q,
			"claimRef": {"namespace": %q, "name": %q, "uid": %q}}}`,
			name, c.Spec.Resources.Requests.Storage, filepath.Join(s.volumes, name), c.Spec.StorageClassName, namespace, c.Metadata.Name, c.Metadata.UID))
		err = errors.Join(err, failed)
	}
	return err
}

// attach pins a claim's volume to a Node, like a zonal disk, and returns its directory.
func (s *standIn) attach(name, node string) (string, error) {
	dir, err := s.claimDir(name)
	if err == nil {
		_, err = s.api.request(http.MethodPatch, "/api/v1/persistentvolumes/"+filepath.Base(dir), fmt.Sprintf(`{"spec": {"nodeAffinity": {"required":
			{"nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [%q]}]}]}}}}`, node))
	}
	return dir, err
}

func (s *standIn) claimDir(name string) (string, error) {
	c, err := get[claim](s.api, corePath+"/persistentvolumeclaims/"+name)
	return filepath.Join(s.volumes, c.Spec.VolumeName), err
}

func (s *standIn) syncPods(ctx context.Context) error {
	pods, err := list[pod](s.api, corePath+"/pods")
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	present := map[string]bool{}
	for _, p := range pods {
		if p.Spec.NodeName == "" {
			continue
		}
		present[p.Metadata.UID] = true
		w := s.mu.workers[p.Metadata.UID]
		if w == nil {
			w = newPodWorker(ctx, s, p)
			s.mu.workers[p.Metadata.UID] = w
			s.tasks.Go(w.run)
		}
		if p.Metadata.DeletionTimestamp != "" {
			w.terminate(time.Duration(p.Metadata.DeletionGracePeriodSeconds) * time.Second)
		}
	}
	for uid, w := range s.mu.workers {
		if !present[uid] {
			w.terminate(0)
		}
	}
	return nil
}

func (s *standIn) worker(p pod) *podWorker {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.workers[p.Metadata.UID]
}

// syncServices derives the names and the Service proxies from the EndpointSlices.
func (s *standIn) syncServices(ctx context.Context) error {
	services, err := list[service](s.api, corePath+"/services")
	if err != nil {
		return err
	}
	endpoints, err := list[endpointSlice](s.api, "/apis/discovery.k8s.io/v1/namespaces/"+namespace+"/endpointslices")
	if err != nil {
		return err
	}
	var hosts []string
	if line := s.staleDNS.Load(); line != nil {
		hosts = append(hosts, *line)
	}
	backends := map[string][]string{}
	for _, svc := range services {
		name := svc.Metadata.Name + "." + namespace + ".svc.cluster.local"
		ready := readyEndpoints(endpoints, svc.Metadata.Name)
		if svc.Spec.ClusterIP == "None" {
			for _, e := range ready {
				hosts = append(hosts, fmt.Sprintf("%s %s %s.%[2]s", e.ip, name, e.hostname))
			}
			continue
		}
		hosts = append(hosts, svc.Spec.ClusterIP+" "+name)
		for _, port := range svc.Spec.Ports {
			addr := net.JoinHostPort(svc.Spec.ClusterIP, strconv.Itoa(port.Port))
			for _, e := range ready {
				backends[addr] = append(backends[addr], net.JoinHostPort(e.ip, strconv.Itoa(e.ports[port.Name])))
			}
			err = errors.Join(err, s.proxy(ctx, svc.Spec.ClusterIP, addr))
		}
	}
	s.mu.Lock()
	s.mu.backends = backends
	s.mu.Unlock()
	return errors.Join(err, s.network.publish(hosts))
}

type endpoint struct {
	ip, hostname string
	ports        map[string]int
}

func readyEndpoints(all []endpointSlice, service string) (ready []endpoint) {
	for _, slice := range all {
		if slice.Metadata.Labels["kubernetes.io/service-name"] != service {
			continue
		}
		ports := map[string]int{}
		for _, p := range slice.Ports {
			ports[p.Name] = p.Port
		}
		for _, e := range slice.Endpoints {
			if e.Conditions.Ready {
				ready = append(ready, endpoint{e.Addresses[0], e.Hostname, ports})
			}
		}
	}
	return ready
}

func (s *standIn) proxy(ctx context.Context, ip, addr string) error {
	if s.listening[addr] {
		return nil
	}
	s.listening[addr] = true
	if err := shell(`ip address replace "$1/32" dev lo`, ip); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = listener.Close() })
	go forward(ctx, listener, func() string {
		s.mu.Lock()
		defer s.mu.Unlock()
		if ready := s.mu.backends[addr]; len(ready) > 0 {
			return ready[rand.IntN(len(ready))]
		}
		return "" // the dial fails
	})
	return nil
}
