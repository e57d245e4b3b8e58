package access

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/sextantdb/sextant/integration/proc"
	"github.com/sextantdb/sextant/resp"
)

// deliberate lists every difference from Redis 8.8. "+" marks a flag or category that only Sextant has, and "-" one that it lacks.
var deliberate = []struct{ difference, reason, commands string }{
	{"+@dangerous", "It deletes the documents of an index, as FT.DROP does.", "ft._dropifx"},
	{"-readonly", "It is a container, as CONFIG is, and SET changes the server.", "ft.config"},
	{"+@write", "Every command with the flag write is in @write, so that -@write denies it. Redis derives no category for modules.",
		`ft._aliasaddifnx ft._aliasdelifx ft._alterifnx ft._createifnx ft.aliasadd ft.aliasdel ft.aliasupdate ft.alter ft.create
		ft.dictadd ft.dictdel ft.synupdate vadd vrem vsetattr`},
	{"+@read", "Every command with the flag readonly is in @read.",
		"ft._list ft.info ft.spellcheck vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vsim"},
	{"+@fast", "Every command with the flag fast is in @fast.",
		`bf.debug bf.exists bf.mexists bf.scandump cf.count cf.del cf.exists cf.mexists cf.scandump
		vcard vdim vemb vgetattr vinfo vlinks vsetattr`},
	{"+@slow", "Every command without the flag fast is in @slow.",
		`bf.add bf.insert bf.loadchunk bf.madd cf.add cf.addnx cf.compact cf.insert cf.insertnx cf.loadchunk cms.incrby cms.merge cms.query
		ft._aliasaddifnx ft._aliasdelifx ft._alterifnx ft._createifnx ft._dropifx ft.aggregate ft.aliasadd ft.aliasdel ft.aliasupdate
		ft.config ft.dictadd ft.dictdel ft.spellcheck ft.synupdate
		ft.alter ft.create ft.cursor ft.hybrid ft.info ft.search json.arrappend json.arrindex json.arrinsert json.arrlen json.arrpop json.arrtrim
		json.clear json.debug json.del json.forget json.get json.merge json.mget json.mset json.numincrby json.nummultby json.objkeys
		json.objlen json.resp json.set json.strappend json.strlen json.toggle json.type tdigest.add tdigest.merge tdigest.trimmed_mean
		topk.add topk.count topk.incrby topk.list topk.query vadd vismember vrandmember vrange vrem vsim`},
	{"+fast", "Redis has them in @fast, and Sextant derives that category from the flag.",
		`bf.reserve cf.reserve cms.info cms.initbydim cms.initbyprob tdigest.byrank tdigest.byrevrank tdigest.cdf tdigest.create tdigest.info
		tdigest.max tdigest.min tdigest.quantile tdigest.rank tdigest.reset tdigest.revrank topk.info topk.reserve`},
	{"+write +@write -readonly -@read -fast", "It rewrites the filter, so a replica or a read-only user must not run it.", "cf.compact"},
	{"+denyoom", "An attribute takes memory.", "vsetattr"},
	{"+movablekeys", "The sources are keys too, so key permissions and slot checks cover them.", "cms.merge tdigest.merge"},
	{"-readonly -@read", "It is a container, and its subcommands have both.", "json.debug"},
	{"-blocking -@blocking", "As in Redis 7.2. A user with -@blocking can still wait for durability.", "wait waitaof"},
	{"+movablekeys +no_mandatory_keys", "As in Valkey 9.2, its conditions name keys.", "exec"},
	{"+noscript", "As in Redis 7.2.", "waitaof"},
	{"-denyoom", "As in Redis 7.2. A full server still accepts subscribers.", "psubscribe ssubscribe subscribe"},
	{"-loading", "As in Redis 7.2.",
		`cluster|count-failure-reports cluster|info cluster|keyslot cluster|links cluster|myid cluster|myshardid cluster|nodes
		cluster|replicas cluster|slaves`},
}

// additional lists the commands that Redis 8.8 lacks, by whether -@dangerous denies them. A new command has to be classified here.
var additional = map[bool]string{
	true: `bless|clear bless|set
		client|import-stream cluster|archive cluster|cancelslotmigrations cluster|flushslot cluster|forward cluster|getslotmigrations
		cluster|localstate cluster|migrateslots cluster|moveslotsrange cluster|probe cluster|resolve cluster|shape cluster|standby
		cluster|transactions cluster|transferslots cluster|txnstep cluster|txnwait cluster|voters commandlog|get commandlog|len
		commandlog|reset ft._restore ft._shard ft._unlink keygroup|add keygroup|del keygroup|dismiss keygroup|proposals markbackup
		ft.config|set sharedstate|dump sharedstate|list sharedstate|load sharedstate|release`,
	false: `ft.config|get ft.config|help ft.dictdump ft.explain ft.syndump
		blmovem client|capa client|import-source clusterscan cms.loadchunk commandlog commandlog|help delifeq ft._dump ft._status
		himport himport|discard himport|discardall himport|help himport|prepare himport|set json.debug|help json.debug|items
		json.debug|length json.debug|memory json.peekmset keygroup keygroup|help keygroup|list lmovem script|show sdiffcard sharedstate
		sharedstate|help sunioncard tdigest.loadchunk topk.loadchunk vloadchunk xpeekgroup ts.add ts.alter ts.create ts.createrule ts.decrby ts.del
		ts.deleterule ts.get ts.incrby ts.info ts.loadchunk ts.madd ts.mget ts.mrange ts.mrevrange ts.queryindex ts.range ts.revrange
		timeseries.refreshcluster bitrangeintarray bless bless|check bless|get bless|scan bzmove zmove zmovemember
		bitconvert bitroarop saddex sexpire sexpireat sexpiretime spersist spexpire spexpireat spexpiretime spttl sttl
		ft.sugadd ft.sugdel ft.sugget ft.suglen ft._sugrange`,
}

// recordedTraits returns the flags and @categories of Redis's commands by name.
func recordedTraits(t *testing.T) map[string][]string {
	text, err := os.ReadFile("testdata/commands-8.8.tsv")
	require.NoError(t, err)
	all := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		columns := strings.Split(line, "\t")
		require.Len(t, columns, 3, line)
		traits := strings.Fields(strings.TrimPrefix(columns[1], "-"))
		for _, category := range strings.Fields(strings.TrimPrefix(columns[2], "-")) {
			traits = append(traits, "@"+category)
		}
		all[columns[0]] = traits
	}
	return all
}

// addTraits adds the entries of a reply to COMMAND, and their subcommands.
func addTraits(all map[string][]string, entries []resp.Value) {
	for _, e := range entries {
		var traits []string
		for _, trait := range slices.Concat(e.Elems[2].Elems, e.Elems[6].Elems) {
			traits = append(traits, trait.Text())
		}
		all[strings.ToLower(e.Elems[0].Text())] = traits
		addTraits(all, e.Elems[9].Elems)
	}
}

// missing returns the elements of a that b lacks, each after sign.
func missing(sign string, a, b []string) (out []string) {
	for _, trait := range a {
		if !slices.Contains(b, trait) {
			out = append(out, sign+trait)
		}
	}
	return out
}

func TestCategoriesAndFlagsMatchRedis8(t *testing.T) {
	t.Parallel()
	ours, theirs, expected := map[string][]string{}, recordedTraits(t), map[string][]string{}
	addTraits(ours, proc.NewNode(t, "--save", "").Start().MustReply("COMMAND").Elems)
	for _, d := range deliberate {
		require.NotEmpty(t, d.reason)
		for _, name := range strings.Fields(d.commands) {
			require.True(t, ours[name] != nil && theirs[name] != nil, "%s is not a command of both servers", name)
			expected[name] = append(expected[name], strings.Fields(d.difference)...)
		}
	}
	added := map[bool][]string{}
	for name, traits := range ours {
		if recorded, known := theirs[name]; known {
			assert.ElementsMatch(t, expected[name], append(missing("+", traits, recorded), missing("-", recorded, traits)...), name)
		} else {
			dangerous := slices.Contains(traits, "@dangerous")
			added[dangerous] = append(added[dangerous], name)
		}
	}
	for dangerous, names := range additional {
		assert.ElementsMatch(t, strings.Fields(names), added[dangerous], "commands that Redis lacks, with @dangerous %t", dangerous)
	}
}

func TestDroppingAnIndexIsDangerous(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "--save", "", "--user", "app", "on", ">app", "~*", "+@all", "-@dangerous").Start()
	n.Must("FT.CREATE", "shop", "SCHEMA", "title", "TEXT")
	n.Client.Username, n.Client.Password = "app", "app"
	n.Must("HSET", "item", "title", "chair")
	for _, line := range []string{"FT.DROPINDEX shop DD", "FT._DROPINDEXIFX shop DD", "FT.DROP shop", "FT._DROPIFX shop", "_FT.DROP shop"} {
		assert.Regexp(t, "^-NOPERM", n.Do(strings.Fields(line)), line)
	}
	require.Equal(t, "1", n.Do("EXISTS", "item"))
}
