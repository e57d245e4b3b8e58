package seeds

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/bus"
	"github.com/sextantdb/sextant/cluster/membership/formation"
	"github.com/sextantdb/sextant/resp"
)

var (
	seedID, callerID = strings.Repeat("a", 40), strings.Repeat("b", 40)
	nodesText        = seedID + " 10.0.0.1:6379@16380,pod-0 myself,master - 0 0 1 connected 0-16383\n" +
		callerID + " 10.0.0.2:6379@16379 slave " + seedID + " 0 0 1 connected\n"
)

func id(text string) bus.NodeID { parsed, _ := bus.ParseNodeID(text); return parsed }

func TestReportRoundTrip(t *testing.T) {
	info := "cluster_state:ok\r\ncluster_id:01\r\ncluster_voter_set_version:3\r\n"
	shape := formation.Shape{Shards: 5, Replicas: 2}
	for _, f := range Fields(formation.Status{State: formation.Waiting, Reason: "quoted\r\ncluster_id:02"}, shape) {
		info += f.Name + ":" + f.Value + "\r\n"
	}
	r, err := parseReport(nodesText, info, id(callerID))
	require.NoError(t, err)
	require.Equal(t, formation.Report{ID: id(seedID), Cluster: "01", Port: 6379, BusPort: 16380, Formed: true, Serving: true, KnowsCaller: true,
		Owners: []bus.NodeID{id(seedID)}, State: formation.Waiting, Shape: shape}, r)

	_, err = parseReport(nodesText, "cluster_state:ok\r\n", id(callerID))
	require.ErrorContains(t, err, "not a Sextant node", "a Redis node must not count as an empty seed")
}

func FuzzReport(f *testing.F) {
	f.Add(nodesText, "cluster_voter_set_version:0\r\n")
	f.Fuzz(func(t *testing.T, nodes, info string) {
		parseAffiliation(resp.ParseInfo(info))
		r, err := parseReport(nodes, info, id(callerID))
		require.True(t, err != nil || !r.ID.IsZero())
	})
}

func TestSurveyListsEveryAddressOnce(t *testing.T) {
	records := map[string]string{"all": "127.0.0.3 ::1 127.0.0.2 127.0.0.1", "one": "127.0.0.2", "six": "::1"}
	s := Surveyor{
		Skip: func(ip string, _ uint16) bool { return ip == "127.0.0.3" },
		Names: &Names{Lookup: func(_ context.Context, _, host string) (ips []netip.Addr, err error) {
			for text := range strings.FieldsSeq(records[host]) {
				ips = append(ips, netip.MustParseAddr(text))
			}
			if ips == nil {
				err = errors.New("no such host")
			}
			return ips, err
		}},
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // nothing is dialled
	var hosts []string
	for _, seed := range s.Survey(ctx, []Entry{{"all", 1}, {"one", 1}, {"six", 1}, {"gone", 1}}).Seeds {
		require.NotEmpty(t, seed.Err)
		hosts = append(hosts, seed.Host)
	}
	require.Equal(t, []string{"127.0.0.1", "127.0.0.2", "::1", "gone"}, hosts)
}

func TestSlowLookupFinishesAndDelaysNoOtherName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ips := map[string]netip.Addr{"fast": netip.MustParseAddr("127.0.0.1"), "slow": netip.MustParseAddr("127.0.0.2")}
		s := Surveyor{Names: &Names{Lookup: func(ctx context.Context, _, host string) ([]netip.Addr, error) {
			if host == "slow" {
				select {
				case <-time.After(20 * time.Second):
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
			return []netip.Addr{ips[host]}, nil
		}}}
		survey := func(wantTime time.Duration, wantHosts ...string) {
			t.Helper()
			var hosts []string
			s.Skip = func(host string, _ uint16) bool { // nothing is dialled
				hosts = append(hosts, host)
				return true
			}
			began := time.Now()
			s.Survey(t.Context(), []Entry{{"slow", 1}, {"fast", 1}})
			require.Equal(t, wantHosts, hosts)
			require.Equal(t, wantTime, time.Since(began))
		}
		survey(lookupTimeout, "slow", "127.0.0.1")
		survey(0, "slow", "127.0.0.1")
		time.Sleep(20 * time.Second)
		survey(lookupTimeout, "127.0.0.2", "127.0.0.1")
		ips["fast"] = netip.MustParseAddr("127.0.0.3")
		survey(0, "127.0.0.2", "127.0.0.3")
	})
}
