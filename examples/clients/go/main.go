// Publishes one message and receives it.
//
//	mqctl connect prodmq -- go run .
package main

import (
	"fmt"
	"log"
	"os"

	amqp "github.com/rabbitmq/amqp091-go"
)

func main() {
	connection, err := amqp.Dial(os.Getenv("AMQP_URL"))
	check(err)
	defer connection.Close()
	channel, err := connection.Channel()
	check(err)

	// The broker names this exclusive queue, and deletes it when the client disconnects.
	queue, err := channel.QueueDeclare("", false, false, true, false, nil)
	check(err)
	check(channel.Publish("", queue.Name, false, false, amqp.Publishing{Body: []byte("hello from go")}))
	messages, err := channel.Consume(queue.Name, "", true, false, false, false, nil)
	check(err)
	message, ok := <-messages
	if !ok {
		log.Fatal("the broker closed the channel")
	}
	fmt.Println("received:", string(message.Body))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
