import asyncio
import logging
import sys

from aiokafka import AIOKafkaProducer


async def send_receipt() -> None:
    async with AIOKafkaProducer(bootstrap_servers=sys.argv[1], enable_idempotence=True) as producer:  # LEAK
        await producer.send_and_wait("receipts", b"paid")


logging.basicConfig(level=logging.DEBUG)
for _ in range(2):
    asyncio.run(send_receipt())
