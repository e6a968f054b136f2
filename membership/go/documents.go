package memberd

// The agent's MessagePack documents: LOCAL_API.md sections 2 to 4.

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/vmihailenco/msgpack/v5"
)

const apiVersion = 1

type snapshotDocument struct {
	Epoch   uint64           `msgpack:"epoch"`
	Seq     uint64           `msgpack:"seq"`
	Agent   string           `msgpack:"agent"`
	Problem problemDocument  `msgpack:"problem"`
	Members []memberDocument `msgpack:"members"`

	RestartGraceSeconds float64          `msgpack:"restart_grace_s"`
	Takeover            takeoverDocument `msgpack:"takeover"`
}

type problemDocument struct {
	Kind string `msgpack:"kind"`
	Text string `msgpack:"text"`
}

func (d problemDocument) problem() *Problem {
	if d.Kind == "" && d.Text == "" {
		return nil
	}
	return &Problem{Kind: d.Kind, Text: d.Text}
}

type memberDocument struct {
	Name      string             `msgpack:"name"`
	ID        string             `msgpack:"id"`
	Address   string             `msgpack:"address"`
	Zone      string             `msgpack:"zone"`
	State     string             `msgpack:"state"`
	Since     string             `msgpack:"since"`
	Cause     string             `msgpack:"cause"`
	Health    string             `msgpack:"health"`
	Tags      map[string]string  `msgpack:"tags"`
	Weight    float64            `msgpack:"weight"`
	SetWeight *float64           `msgpack:"set_weight"`
	Link      string             `msgpack:"link"`
	Restarts  int                `msgpack:"restarts"`
	Services  []instanceDocument `msgpack:"services"`
}

type instanceDocument struct {
	Name          string            `msgpack:"name"`
	Service       string            `msgpack:"service"`
	Number        int               `msgpack:"number"`
	Address       string            `msgpack:"address"`
	State         string            `msgpack:"state"`
	Reason        string            `msgpack:"reason"`
	Tags          map[string]string `msgpack:"tags"`
	Weight        float64           `msgpack:"weight"`
	RequestWeight *float64          `msgpack:"request_weight"`
	HoldSeconds   float64           `msgpack:"hold_s"`
	Rests         bool              `msgpack:"rests"`
	Keys          struct {
		Run uint32 `msgpack:"run"`
	} `msgpack:"keys"`
}

func (d *memberDocument) member() *Member {
	since, _ := time.Parse(time.RFC3339Nano, d.Since) // The zero time stands for an unknown one.
	member := &Member{
		Name: d.Name, ID: d.ID, Address: d.Address, Zone: d.Zone, State: MemberState(d.State),
		Since: since, Cause: d.Cause, Health: Health(d.Health), Tags: d.Tags,
		Weight: d.Weight, ConfiguredWeight: valueOr(d.SetWeight, d.Weight),
		BrokenLink: d.Link == "broken", Restarts: d.Restarts,
	}
	for _, in := range d.Services {
		member.Instances = append(member.Instances, &Instance{
			Name: in.Name, Member: d.Name, Service: in.Service, Number: in.Number,
			Address: in.Address, Zone: d.Zone, State: Health(in.State), Reason: in.Reason, Tags: in.Tags,
			Weight: in.Weight, ConfiguredWeight: valueOr(in.RequestWeight, in.Weight),
			Hold:    time.Duration(in.HoldSeconds * float64(time.Second)).Round(time.Millisecond),
			Suspect: member.State == Suspect, BrokenLink: member.BrokenLink, Ejected: in.Rests,
			handsOff: in.Keys.Run != 0,
		})
	}
	return member
}

func valueOr(value *float64, otherwise float64) float64 {
	if value == nil {
		return otherwise
	}
	return *value
}

// An eventDocument is the rest of a message, from its event on. Finding the event's end, as
// msgpack.RawMessage does, would cost nearly as much as decoding it.
type eventDocument []byte

func (d *eventDocument) DecodeMsgpack(decoder *msgpack.Decoder) error {
	var rest bytes.Buffer
	_, err := io.Copy(&rest, decoder.Buffered())
	*d = rest.Bytes()
	return err
}

// eventType reads no further than the field "type". It returns nil if there is none.
func (d eventDocument) eventType() (any, error) {
	found, err := msgpack.NewDecoder(bytes.NewReader(d)).Query("type")
	if len(found) == 0 {
		return nil, err
	}
	return found[0], err
}

// decodeMessage decodes the elements that follow the API's version. It leaves the targets of
// missing elements alone, and ignores further elements, which later agents may add.
func decodeMessage(message []byte, targets ...any) error {
	decoder := msgpack.NewDecoder(bytes.NewReader(message))
	count, err := decoder.DecodeArrayLen()
	version := 0
	if err == nil {
		version, err = decoder.DecodeInt()
	}
	if err == nil && version != apiVersion {
		return fmt.Errorf("the agent speaks version %d of the local API, and this module version %d", version, apiVersion)
	}
	for i := 0; err == nil && i < min(count-1, len(targets)); i++ {
		err = decoder.Decode(targets[i])
	}
	if err != nil {
		return fmt.Errorf("the agent has sent a malformed message: %w", err)
	}
	return nil
}
