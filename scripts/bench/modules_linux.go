package main

import "slices"

// The suites in this file compare a built-in type with the module that gives it to a peer.

const moduleKeys = 100_000

func (b *bench) startWithModule() []subject {
	programs := slices.Clone(b.programs)
	for i := 1; i < len(programs) && b.module != ""; i++ {
		programs[i] = programs[i].with("--loadmodule", b.module)
	}
	return b.startEach(programs)
}

func moduleWorkload(name, unit string, keys int) workload {
	return workload{kind: "Module", name: name, unit: unit, keys: keys, clients: 20, pipeline: 32}
}

func (b *bench) json() string {
	subjects := b.startWithModule()
	size := growthBy("Document", "JSON.SET doc:$r $ $customer", moduleKeys, subjects)
	large := moduleWorkload("`JSON.SET` in a large object", `JSON.SET {t}a $["$k"].n 7`, moduleKeys)
	large.size = moduleKeys
	large.fill = `local members = {} each(n, function(i) members[i + 1] = '"'..i..'":{"n":0}' end) ` +
		`call('JSON.SET', '{t}a', '$', '{'..table.concat(members, ',')..'}')`
	var t tables
	b.saturateEach(&t, subjects,
		moduleWorkload("`JSON.SET` of a document", "JSON.SET doc:$r $ $customer", moduleKeys),
		moduleWorkload("`JSON.SET` of a path", `JSON.SET doc:$r $.address.city "Shelbyville"`, moduleKeys),
		large,
		moduleWorkload("`JSON.GET` of a path", "JSON.GET doc:$r $.address.city", moduleKeys),
		moduleWorkload("`JSON.GET` of a document", "JSON.GET doc:$r", moduleKeys))
	return b.print(&tables{cpu: t.cpu}) + table("Resident bytes", size)
}

func (b *bench) bloom() string {
	const items = 100_000_000
	subjects := b.startWithModule()
	large := growth("One filter for 10 million items", subjects, func(s subject) int {
		s.servers[0].do("BF.RESERVE", "large", "0.01", "10000000")
		preload(moduleWorkload("", "BF.ADD large item:$r", 1_000_000), s)
		return 1
	})
	small := growthBy("Default filter", "BF.ADD filter:$r item", moduleKeys, subjects)
	var t tables
	b.saturateEach(&t, subjects, // the queries come first, while all servers have the same items
		moduleWorkload("`BF.EXISTS`, one filter for 10 million items", "BF.EXISTS large item:$r", items),
		moduleWorkload("`BF.ADD`, the same filter", "BF.ADD large item:$r", items),
		moduleWorkload("`BF.EXISTS`, 100,000 default filters", "BF.EXISTS filter:$r item:$r", moduleKeys),
		moduleWorkload("`BF.ADD`, the same filters", "BF.ADD filter:$r item:$r", moduleKeys))
	return b.print(&tables{cpu: t.cpu}) + table("Resident bytes", large, small)
}
