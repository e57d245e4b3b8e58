package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/sextantdb/sextant/store/slot"
)

// productionFlags are the configuration of a typical deployment.
var productionFlags = strings.Fields("--cluster-enabled yes --appendonly yes --auto-aof-rewrite-percentage 0 --maxmemory 4gb --maxmemory-policy allkeys-lru")

// subject is what one column of a table measures: the port that clients use, and the servers whose CPU time counts.
type subject struct {
	column
	port    int
	servers []*server
}

func subjectOf(servers ...*server) subject {
	return subject{column{servers[0].name, servers[0].threaded}, servers[0].port, servers}
}

// startEach starts one server of each program, with a TLS port. A cluster node gets all slots.
func (b *bench) startEach(programs []program, flags ...string) (all []subject) {
	for _, p := range programs {
		s := b.reserve(p)
		b.launch(s, slices.Concat(flags, b.tlsFlags(s))...)
		if slices.Contains(flags, "--cluster-enabled") {
			s.do("CLUSTER", "ADDSLOTSRANGE", "0", strconv.Itoa(slot.Count-1))
		}
		all = append(all, subjectOf(s))
	}
	for _, s := range all {
		s.servers[0].await("0", "DEL", "ready")
	}
	return all
}

// withThreads returns the programs, and each peer again with I/O threads. Those can raise a rate, but cannot lower the CPU time.
func (b *bench) withThreads() []program {
	all := slices.Clone(b.programs)
	for _, p := range b.programs[1:] {
		if b.ioThreads > 1 {
			p.threaded = true
			all = append(all, p.with("--io-threads", strconv.Itoa(b.ioThreads)))
		}
	}
	return all
}

// tlsFlags gives the server a new self-signed certificate.
func (b *bench) tlsFlags(s *server) []string {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().AddDate(0, 0, 7)}
	path := filepath.Join(s.dir, "tls.pem")
	check(os.WriteFile(path, slices.Concat(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))})), 0o600))
	return []string{"--tls-port", strconv.Itoa(s.port + secondPort), "--tls-cert-file", path, "--tls-key-file", path, "--tls-auth-clients", "no"}
}

// startNodes starts cluster nodes that do not know each other yet.
func (b *bench) startNodes(p program, count int, flags ...string) (nodes []*server) {
	for range count {
		nodes = append(nodes, b.start(p.with("--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0"), flags...))
	}
	return nodes
}

// startEndpoint starts a cluster of Sextant without replicas. Clients use the endpoint of its first node.
func (b *bench) startEndpoint(shards int) subject {
	var nodes []*server
	for range shards {
		s := b.reserve(b.programs[0])
		nodes = append(nodes, b.launch(s, "--cluster-enabled", "yes", "--cluster-endpoint-port", strconv.Itoa(s.port+secondPort)))
	}
	assignSlotsAndMeet(nodes, shards)
	attachReplicas(nodes, shards)
	entry := subjectOf(nodes...)
	entry.port += secondPort
	return entry
}

// firstSlot is the first slot of a shard, or slot.Count after the last shard.
func firstSlot(shard, shards int) int { return (slot.Count*shard + shards - 1) / shards }

// assignSlotsAndMeet gives the first nodes one shard each, and has all nodes meet.
func assignSlotsAndMeet(nodes []*server, shards int) {
	for i, s := range nodes[:shards] {
		s.do("CLUSTER", "ADDSLOTSRANGE", strconv.Itoa(firstSlot(i, shards)), strconv.Itoa(firstSlot(i+1, shards)-1))
	}
	for _, s := range nodes[1:] {
		s.do("CLUSTER", "MEET", "127.0.0.1", strconv.Itoa(nodes[0].port))
	}
}

// attachReplicas follows assignSlotsAndMeet. It makes the other nodes replicas, and waits until they are in sync.
func attachReplicas(nodes []*server, shards int) {
	for i, replica := range nodes[shards:] {
		replica.await("OK", "CLUSTER", "REPLICATE", nodes[i].do("CLUSTER", "MYID").Text())
	}
	for _, s := range nodes {
		s.await(fmt.Sprintf("cluster_known_nodes:%d\r", len(nodes)), "CLUSTER", "INFO")
		s.await("cluster_state:ok", "CLUSTER", "INFO")
	}
	for i, replica := range nodes[shards:] {
		replica.await("master_link_status:up", "INFO", "replication")
		if slices.Contains(replica.flags, "strict") {
			nodes[i].await("strict_replicas:1", "INFO", "cluster")
		}
	}
}
