package command

import "github.com/sextantdb/sextant/store/journal"

// Handlers record their writes as journal effects.
type (
	Effects    = journal.Effects
	EffectMark = journal.EffectMark
	Targets    = journal.Targets
)

// Values of Targets.
const (
	ToAOF      = journal.ToAOF
	ToReplicas = journal.ToReplicas
	ToAll      = journal.ToAll
)
