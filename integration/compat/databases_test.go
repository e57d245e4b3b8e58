//go:build integration

package compat

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClusterDatabasesAgainstValkey(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "valkey", true, "--cluster-databases", "4")
	p.agree(t, "^$", `FLUSHALL; CONFIG GET cluster-databases; CONFIG SET cluster-databases 2; SELECT 4; SELECT -1; SET b 0; SELECT 3; GET b;
		SET b 3; MOVE b 0; MOVE b 3; MOVE b 4; COPY b {b}2 DB 1; COPY b a DB 1; COPY b b DB 4; MOVE b 2; SWAPDB 0 1; DBSIZE;
		CLUSTER COUNTKEYSINSLOT 3300; SELECT 1; CLUSTER COUNTKEYSINSLOT 3300; CLUSTER GETKEYSINSLOT 3300 9;
		CLUSTER SLOT-STATS SLOTSRANGE 3300 3300; MULTI; SELECT 2; GET b; SELECT 0; FLUSHDB; EXEC; CLUSTER FLUSHSLOTS; CLUSTER RESET;
		EVAL "redis.call('SELECT', 2) return redis.call('GET', KEYS[1])" 1 b; CLUSTER FLUSHSLOT 3300; SELECT 2; DBSIZE;
		CLUSTER REPLICATE no one; CLUSTER REPLICATE NO; CLUSTER REPLICATE;`+
		withPrefix("CLUSTER SETSLOT 1 STABLE TIMEOUT", "0; 60000; ; x; -1; 1.5; 9223372036854775807"))
}

func TestClusterScanAgainstValkey(t *testing.T) {
	t.Parallel()
	besidePeer(t, "valkey", false).agree(t, "^$", "CLUSTERSCAN 0")
	besidePeer(t, "valkey", true, "--cluster-databases", "2").agree(t, "^$", `COMMAND INFO clusterscan; COMMAND GETKEYS CLUSTERSCAN 0;
		SET c 1; SELECT 1; SET a 1; SADD b 1;`+withPrefix("CLUSTERSCAN", `; 0; 0 SLOT 1; 0 SLOT 16383; 0 MATCH {b}*; 0 MATCH b; 0 MATCH *{b};
		0 MATCH {}*; 0 MATCH {b*}; 0 MATCH {b}* SLOT 1; 0-{06S}-0; other-{06S}-77; 0-{06S}-0 TYPE set; 0-{06S}-0 MATCH a*; 0-{06S}-0 MATCH {b}*;
		0-{a}-0 MATCH {b}*; 0-{b}-0 SLOT 3300; 0-{b}-0 SLOT 1; 0-{6ZJ}-0; y; 0-; 0-{b}; 0-{b}-x; 0 x; 0 x y; 0 COUNT; 0 COUNT 0; 0 COUNT x;
		0 TYPE x; 0 SLOT x; 0 SLOT 16384; 0 SLOT 1 SLOT 1`))
}

func TestDatabaseRulesAgainstValkey(t *testing.T) {
	t.Parallel()
	p := besidePeer(t, "valkey", false)
	const calls = `GET a; PING; DBSIZE; SPUBLISH c m; FLUSHALL; FLUSHDB; SELECT 3; SELECT 99; SWAPDB 1 2; SWAPDB 1 3; SWAPDB 3 1; MOVE a 3;
		EVAL "return 1" 0; SELECT 1;`
	resetInMulti := "MULTI; ACL SETUSER u resetdbs; GET a; EXEC;"
	if throughEndpoint(t) { // a transaction cannot change both users and keys
		resetInMulti = "ACL SETUSER u resetdbs; GET a;"
	}
	p.agree(t, `(?s)^-\w+( ACL failure in script: .*?) script:.*|age-seconds.*|^.*?passwords`, withPrefix("ACL SETUSER u", `reset on nopass ~* &* +@all db=5 DB=2,1,2,99 "(db=4 +select +get ~x)";
		db=; db=1,; db=,1; db=1,,2; db=x; db=-1; db=2147483648`)+"; ACL GETUSER u;"+withPrefix("ACL DRYRUN u", calls+"GET x")+"; AUTH u x;"+calls+
		`SET a 1; COPY a b DB 3; COPY a b DB 2; MOVE a 2; ACL LOG RESET; SELECT 0; ACL LOG; FLUSHALL; ACL LOG 1;
		MULTI; SELECT 4; GET x; SELECT 1; GET a; EXEC; MULTI; SELECT 4; GET a; EXEC; GET a; MULTI; SELECT 3; EXEC;
		EVAL "return redis.call('SELECT', 3)" 0; EVAL "redis.call('SELECT', 4) return redis.call('GET', 'a')" 0;
		EVAL "return redis.acl_check_cmd('SELECT', '3')" 0;`+resetInMulti+`ACL GETUSER u; ACL SETUSER u alldbs; FLUSHALL`)
	p.agree(t, "^$", `ACL SETUSER empty %RW +get; ACL DRYRUN empty GET x; ACL DRYRUN empty GET ""`)
	if !throughEndpoint(t) { // a denial in a script counts on the owner
		require.Equal(t, p[1].info("stats")["acl_access_denied_db"], p[0].info("stats")["acl_access_denied_db"])
	}

	// Valkey 9.1 allows these calls, which reach a forbidden database.
	ours := p[0]
	require.Equal(t, "OK", ours.say("ACL", "SETUSER", "u", "db=1"))
	require.Contains(t, ours.say("ACL", "DRYRUN", "u", "MOVE", "a", "1"), "no permissions")
	require.Equal(t, "OK", ours.say("ACL", "SETUSER", "u", "db=0", "(resetdbs)"))
	require.Contains(t, ours.say("ACL", "DRYRUN", "u", "COPY", "a", "b", "DB", "0", "REPLACE", "DB", "1"), "no permissions")
	require.Contains(t, ours.cli("ACL", "LIST"), "&* db=0 +@all (~x resetchannels db=4 -@all +select +get) (resetchannels resetdbs -@all)")
}
