package command

// The classes and channels of notify-keyspace-events that Redis 8 added.
const (
	EventOverwritten      EventClass = EventNew << (iota + 1) // o
	EventTypeChanged                                          // c
	EventArray                                                // a
	EventSubkeyspace                                          // S
	EventSubkeyevent                                          // T
	EventSubkeyspaceItem                                      // I
	EventSubkeyspaceEvent                                     // V

	// EventSubkeys are the channels that name hash fields and set members.
	EventSubkeys = EventSubkeyspace | EventSubkeyevent | EventSubkeyspaceItem | EventSubkeyspaceEvent
)

// EventDetail accompanies one call of Host.Notify, so that a write makes no extra call for classes that are off.
type EventDetail struct {
	// Overwrote says that the events of NotifyOverwritten precede this one.
	Overwrote bool
	// Fields are the hash fields or set members that the event concerns.
	Fields [][]byte
}

// NotifyStored publishes the events of a command that has just given key a whole new value.
func (c *Ctx) NotifyStored(class EventClass, event string, key []byte, existed bool) {
	if !existed {
		c.Created(key)
	}
	c.Event.Overwrote = existed
	c.Notify(class, event, key)
	c.Event.Overwrote = false
}

// NotifyOverwritten publishes that the command has just replaced the value of key.
func (c *Ctx) NotifyOverwritten(key []byte) {
	c.Event.Overwrote = false
	c.Notify(EventOverwritten, "overwritten", key)
	if c.Txn.Retyped() {
		c.Notify(EventTypeChanged, "type_changed", key)
	}
}

// NoteField adds a field to the next NotifyFields, which the handler must call.
func (c *Ctx) NoteField(field []byte) { c.Event.Fields = append(c.Event.Fields, field) }

// NotifyFields publishes a hash event about the noted fields and the given ones.
func (c *Ctx) NotifyFields(event string, key []byte, fields ...[]byte) {
	c.NotifyElements(EventHash, event, key, fields...)
}

// NotifyElements is NotifyFields for an event of any class.
func (c *Ctx) NotifyElements(class EventClass, event string, key []byte, fields ...[]byte) {
	const keptFields = 1024
	c.Event.Fields = append(c.Event.Fields, fields...)
	c.Notify(class, event, key)
	clear(c.Event.Fields) // they alias the request
	c.Event.Fields = c.Event.Fields[:0]
	if cap(c.Event.Fields) > keptFields {
		c.Event.Fields = nil
	}
}
