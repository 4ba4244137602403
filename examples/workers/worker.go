// A worker that doubles numbers, and tries anything else again later. Usage: go run worker.go mnt/.work/jobs
package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"syscall"
)

func main() {
	queue, err := os.OpenFile(os.Args[1], os.O_RDWR, 0)
	jobs := bufio.NewScanner(queue)
	jobs.Buffer(nil, 1<<30+1) // the largest entry
	for err == nil && jobs.Scan() {
		answer := "nack 30s\n"
		if number, failure := strconv.Atoi(jobs.Text()); failure == nil {
			fmt.Println(number * 2)
			answer = "ack\n"
		}
		// ERANGE: the job was given back, for example after a timeout, and will be delivered again.
		if _, err = queue.WriteString(answer); errors.Is(err, syscall.ERANGE) {
			err = nil
		}
	}
	if err != nil || jobs.Err() != nil {
		log.Fatal(err, jobs.Err())
	}
}
