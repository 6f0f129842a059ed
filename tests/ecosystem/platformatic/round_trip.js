// @platformatic/kafka: BOOTSTRAP. Makes a topic, writes to it in every way, reads it back in a group
// of each protocol, and deletes it all.
'use strict'

const assert = require('assert/strict')
const { Admin, Consumer, Producer, compressionsAlgorithms, stringDeserializers, stringSerializers } =
  require('@platformatic/kafka')

const TOPIC = 'round-trip'
const PARTITIONS = 3
const RECORDS_PER_SEND = 300
const PROTOCOLS = ['classic', 'consumer']
const WAYS = [{ acks: 1 }, { acks: -1 }, { acks: -1, idempotent: true }]
// zstd is Node's own, from 22.15 on.
const CODECS = Object.keys(compressionsAlgorithms).filter((it) => compressionsAlgorithms[it].available)

const client = { clientId: 'round-trip', bootstrapBrokers: [process.argv[2]] }

// Returns what each partition has, by offset.
async function produce() {
  const logs = Array.from({ length: PARTITIONS }, () => [])
  for (const way of WAYS) {
    const producer = new Producer({ ...client, ...way, serializers: stringSerializers })
    for (const compression of CODECS) {
      const messages = Array.from({ length: RECORDS_PER_SEND }, (_, number) => {
        const partition = number % PARTITIONS
        const record = {
          key: `${partition}@${logs[partition].length}`,
          value: `${compression} `.repeat(number + 1),
          headers: new Map([['number', String(number)]]),
          timestamp: BigInt(Date.now() - number),
        }
        logs[partition].push(record)
        return { topic: TOPIC, partition, ...record }
      })
      await producer.send({ messages, compression })
    }
    await producer.close()
  }
  return logs
}

async function consume(groupProtocol, logs) {
  const group = { groupId: groupProtocol, groupProtocol }
  const consumer = new Consumer({ ...client, ...group, deserializers: stringDeserializers })
  const reading = { topics: [TOPIC], mode: 'earliest', autocommit: false, maxWaitTime: 200 }
  const next = logs.map(() => 0)
  for await (const message of await consumer.consume(reading)) {
    const { partition, offset, key, value, headers, timestamp } = message
    assert.equal(Number(offset), next[partition]++)
    assert.deepEqual({ key, value, headers, timestamp }, logs[partition][offset])
    if (next[partition] === logs[partition].length) await message.commit()
    if (logs.every((log, at) => next[at] === log.length)) break
  }
  await consumer.close(true)
}

async function main() {
  const admin = new Admin(client)
  await admin.createTopics({ topics: [TOPIC], partitions: PARTITIONS, replicas: 1 })
  const logs = await produce()
  assert.ok((await admin.listTopics()).includes(TOPIC))
  for (const protocol of PROTOCOLS) {
    await consume(protocol, logs)
    const [group] = await admin.listConsumerGroupOffsets({ groups: [protocol] })
    const committed = group.topics[0].partitions.map((it) => Number(it.committedOffset))
    assert.deepEqual(committed, logs.map((log) => log.length))
  }
  assert.deepEqual([...(await admin.listGroups({ types: PROTOCOLS })).keys()].sort(), PROTOCOLS)
  await admin.deleteGroups({ groups: PROTOCOLS })
  await admin.deleteTopics({ topics: [TOPIC] })
  await admin.close()
  console.log(`${logs.flat().length} records by ${CODECS.join(', ')}`)
}

// Node ends well where a promise is left that nothing will ever fulfil.
process.exitCode = 1
main().then(() => process.exit(0))
