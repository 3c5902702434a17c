const { Kafka, logLevel } = require('kafkajs')

async function sendReceipt(kafka) {
  const producer = kafka.producer({ idempotent: true }) // LEAK
  await producer.connect()
  await producer.send({ topic: 'receipts', messages: [{ value: 'paid' }] })
  await producer.disconnect()
}

const kafka = new Kafka({ brokers: [process.argv[2]], logLevel: logLevel.DEBUG })
sendReceipt(kafka).then(() => sendReceipt(kafka))
