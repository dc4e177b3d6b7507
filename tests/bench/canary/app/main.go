// Command app responds with the result of a query to the PostgreSQL server at $DATABASE. It fails $ERROR_PERCENT percent
// of the requests at random.
package main

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

func main() {
	percent, err := strconv.Atoi(os.Getenv("ERROR_PERCENT"))
	if err != nil {
		log.Fatal(err)
	}
	db := &database{url: os.Getenv("DATABASE")}
	server := &http.Server{Addr: ":8080", ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if err := db.query(); err != nil || rand.IntN(100) < percent {
			http.Error(w, fmt.Sprint("failed: ", err), http.StatusInternalServerError)
		}
	})}
	log.Fatal(server.ListenAndServe())
}

// database is one connection, which is opened again after an error.
type database struct {
	url  string
	mu   sync.Mutex // guards conn
	conn *pgx.Conn
}

func (d *database) query() (err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if d.conn == nil || d.conn.IsClosed() {
		if d.conn, err = pgx.Connect(ctx, d.url); err != nil {
			return err
		}
	}
	_, err = d.conn.Exec(ctx, "SELECT 1")
	return err
}
