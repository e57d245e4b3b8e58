package shard

// Rule is a set of safety rules that a test can switch off, to show that a checker notices.
type Rule uint8

// The rules that [Ablated] can switch off.
const (
	// RuleReadmit admits a write again if the role changed after it was refused as read-only.
	RuleReadmit Rule = 1 << iota
	// RuleRoleBeforeClients keeps clients waiting at startup until the role is in force.
	RuleRoleBeforeClients
	// RuleLeadAfterPromotion keeps background writes out until the journal is promoted.
	RuleLeadAfterPromotion
	// RuleHoldWhilePromoting holds client writes between the election and the promotion.
	RuleHoldWhilePromoting
)

// Ablated is a Controller whose published state ignores the rules in Off. The server does not use it.
type Ablated struct {
	*Controller
	Off Rule
}

// Step is Controller.Step without the rules.
func (a Ablated) Step(in Input) Effects {
	e := a.Controller.Step(in)
	e.State = a.State()
	return e
}

// State is Controller.State without the rules.
func (a Ablated) State() State {
	s := a.state
	if a.Off&RuleReadmit != 0 {
		s.Admission.RoleVersion = 0
	}
	if a.Off&RuleRoleBeforeClients != 0 {
		s.Admission.Loading = a.startup == loadingFiles || a.replacingData()
	}
	if a.Off&RuleLeadAfterPromotion != 0 {
		s.Leading = a.view.Leading
	}
	if a.Off&RuleHoldWhilePromoting != 0 {
		s.Admission.Promoting = false
	}
	return s
}
