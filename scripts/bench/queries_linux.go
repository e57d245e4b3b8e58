package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"

	"github.com/sextantdb/sextant/resp/client"
)

const (
	tenants         = 100
	tenantDocuments = 50
	dimensions      = 128
)

// queries compares small queries on the endpoint of three shards with one shard and with a standalone server, all of Sextant.
func (b *bench) queries() string {
	subjects := []subject{b.startEndpoint(3), b.startEndpoint(1), subjectOf(b.start(b.programs[0]))}
	for i, name := range []string{"Three shards", "One shard", "Standalone"} {
		subjects[i].name = name
		addQueried(subjects[i])
	}
	knn := fmt.Sprintf("FT.SEARCH docs @tenant:{t7}=>[KNN$C@v$Q] PARAMS 4 C 10 Q %s NOCONTENT DIALECT 2", printableVector(rand.New(rand.NewPCG(2, 0))))
	var t tables
	b.saturateEach(&t, subjects,
		seriesQuery("`GET`, for comparison", "GET key:$r", 1000),
		seriesQuery("`TS.MGET` of 1 series", "TS.MGET FILTER host=h$k", fleetSeries),
		seriesQuery("`TS.MGET` of 20 series", "TS.MGET FILTER rack=r$k", fleetSeries/20),
		seriesQuery("`FT.SEARCH` by a tag", "FT.SEARCH docs @tenant:{t$k} NOCONTENT", tenants),
		seriesQuery("KNN 10 among a tenant's 50 vectors", knn, 1))
	return b.print(&tables{cpu: t.cpu})
}

// addQueried stores the same series and documents for each subject, and waits until they are indexed.
func addQueried(s subject) {
	c := must(client.Dial(context.Background(), fmt.Sprint("127.0.0.1:", s.port), client.Options{IOTimeout: waitLimit}))
	defer c.Close()
	do := func(argv ...string) { check(must(c.Do(argv...)).Err()) }
	do("FT.CREATE", "docs", "PREFIX", "1", "doc:", "SCHEMA", "tenant", "TAG", "v", "VECTOR", "FLAT", "6",
		"TYPE", "FLOAT32", "DIM", strconv.Itoa(dimensions), "DISTANCE_METRIC", "L2")
	for i := range fleetSeries {
		do("TS.ADD", fmt.Sprint("series:", i), "1000", "1", "LABELS", "host", fmt.Sprint("h", i), "rack", fmt.Sprint("r", i/20))
	}
	random := rand.New(rand.NewPCG(1, 0))
	for i := range tenants * tenantDocuments {
		do("HSET", fmt.Sprint("doc:", i), "tenant", fmt.Sprint("t", i%tenants), "v", printableVector(random))
	}
	do("FT.SEARCH", "docs", "*", "LIMIT", "0", "0")
}

// printableVector returns numbers whose bytes are letters, so that they can be a word of a unit.
func printableVector(random *rand.Rand) string {
	var vector []byte
	for range dimensions {
		letter := byte('a' + random.IntN(26))
		vector = append(vector, letter, letter, letter, 'A')
	}
	return string(vector)
}
