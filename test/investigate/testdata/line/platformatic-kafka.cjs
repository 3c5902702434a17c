const { Producer } = require('@platformatic/kafka')

async function sendReceipt() {
  const producer = new Producer({ clientId: 'shop', bootstrapBrokers: [process.argv[2]], idempotent: true }) // LEAK
  await producer.send({ messages: [{ topic: 'receipts', value: Buffer.from('paid') }] })
  await producer.close()
}

sendReceipt().then(sendReceipt)
