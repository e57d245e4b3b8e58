package journal

import "github.com/sextantdb/sextant/resp/command"

// The unit that Append takes.
type (
	Effects    = command.Effects
	EffectMark = command.EffectMark
	Targets    = command.Targets
)

// Values of Targets.
const (
	ToAOF      = command.ToAOF
	ToReplicas = command.ToReplicas
	ToAll      = command.ToAll
)
