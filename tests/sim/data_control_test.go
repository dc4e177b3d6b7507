package sim

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/jaco-sh/jaco/cluster"
	jacov1 "github.com/jaco-sh/jaco/proto/jaco/v1"
)

// planOutput is the part of `jaco status plan -o json` that the operator reads.
type planOutput struct {
	Refused []struct {
		Message string `json:"message"`
	} `json:"refused"`
	Volumes      []plannedVolume `json:"volumes"`
	Warnings     []string        `json:"warnings"`
	HiddenWrites []hiddenWrites  `json:"hidden_writes"`
}

// plannedVolume is one row of the plan's table of volumes.
type plannedVolume struct {
	Deployment string `json:"deployment"`
	Engine     string `json:"engine"`
	Action     string `json:"action"`
	To         string `json:"to"`
	Restored   bool   `json:"restored"`
}

// hiddenWrites announces that the writes in one copy of a volume will no longer be visible.
type hiddenWrites struct {
	Engine string    `json:"engine"`
	Node   string    `json:"node"`
	Since  time.Time `json:"since"` // zero: any write in that copy
}

// controlTimeout bounds one command of the operator.
const controlTimeout = 10 * time.Second

// control connects to the machine's control socket, as the jaco command does.
func (m *machine) control(call func(context.Context, jacov1.ControlClient) error) error {
	connection, err := grpc.NewClient("passthrough:///"+m.name, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return m.world.network.dial(ctx, m.address, m.address.String()+controlPort)
		}))
	if err != nil {
		return err
	}
	defer connection.Close()
	ctx, cancel := context.WithTimeout(context.Background(), controlTimeout)
	defer cancel()
	return call(ctx, jacov1.NewControlClient(connection))
}

// plan runs `jaco status plan` on a working tree.
func (m *machine) plan(files map[string]string) (plan planOutput, err error) {
	err = m.control(func(ctx context.Context, api jacov1.ControlClient) error {
		stream, err := api.Plan(ctx)
		if err != nil {
			return err
		}
		for path, text := range files {
			if stream.Send(&jacov1.PlanRequest{Path: path, Mode: "100644", Chunk: []byte(text)}) != nil {
				break // CloseAndRecv returns the cause
			}
		}
		answer, err := stream.CloseAndRecv()
		if err != nil {
			return err
		}
		return json.Unmarshal(answer.GetPlanJson(), &plan)
	})
	return plan, err
}

// refresh makes the leader fetch the branch now, as a webhook does.
func (m *machine) refresh() error {
	return m.control(func(ctx context.Context, api jacov1.ControlClient) error {
		_, err := api.Refresh(ctx, &jacov1.RefreshRequest{})
		return err
	})
}

// recipient runs `jaco status recipient cluster`.
func (m *machine) recipient() (recipient string, err error) {
	err = m.control(func(ctx context.Context, api jacov1.ControlClient) error {
		answer, err := api.Recipient(ctx, &jacov1.RecipientRequest{Unit: "cluster"})
		recipient = answer.GetRecipient()
		return err
	})
	return recipient, err
}

// lastFailover returns the newest failed-over record of the audit log, or a zero record.
func (m *machine) lastFailover() (last cluster.AuditRecord, err error) {
	err = m.control(func(ctx context.Context, api jacov1.ControlClient) error {
		stream, err := api.Audit(ctx, &jacov1.AuditRequest{Type: string(cluster.EventFailedOver)})
		for err == nil {
			var answer *jacov1.AuditResponse
			if answer, err = stream.Recv(); err == nil {
				err = json.Unmarshal(answer.GetRecordJson(), &last)
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		return err
	})
	return last, err
}
