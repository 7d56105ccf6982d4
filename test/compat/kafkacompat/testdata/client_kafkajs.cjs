// Performs a task with kafkajs; see doc.go. NODE_PATH specifies the library's directory.
const {Kafka, CompressionTypes, CompressionCodecs, ConfigResourceTypes, logLevel} = require('kafkajs');
const Snappy = require('kafkajs-snappy');
const lz4 = require('lz4js');
const zstd = require('@mongodb-js/zstd');

CompressionCodecs[CompressionTypes.Snappy] = Snappy;
CompressionCodecs[CompressionTypes.LZ4] = () => ({compress: async e => Buffer.from(lz4.compress(e.buffer)), decompress: async b => Buffer.from(lz4.decompress(b))});
CompressionCodecs[CompressionTypes.ZSTD] = () => ({compress: e => zstd.compress(e.buffer), decompress: b => zstd.decompress(b)});

const RECORDS = 100;
const LACKS = 3; // exit status for an unsupported feature

const [task, servers, topic, ...rest] = process.argv.slice(2);
const set = Object.fromEntries(rest.map(a => [a.slice(0, a.indexOf('=')), a.slice(a.indexOf('=') + 1)]));
const kafka = new Kafka({brokers: servers.split(','), logLevel: logLevel.WARN, logCreator: () => ({log}) => console.error(JSON.stringify(log))});

const messages = (prefix, n) =>
  Array.from({length: n}, (_, i) => ({key: `${prefix}-${i}`, value: `value-${i}-${'x'.repeat(100)}`, headers: {n: String(i)}}));

async function produce() {
  const producer = kafka.producer(set.idempotent ? {idempotent: true} : {});
  await producer.connect();
  const request = {topic, messages: messages('key', RECORDS)};
  if (set.codec) {
    request.compression = {gzip: CompressionTypes.GZIP, snappy: CompressionTypes.Snappy, lz4: CompressionTypes.LZ4, zstd: CompressionTypes.ZSTD}[set.codec];
  }
  if (set.acks) {
    request.acks = set.acks === 'all' ? -1 : Number(set.acks);
  }
  await producer.send(request);
  await producer.disconnect();
}

const text = b => (b === null ? '-' : `"${b}"`);

function say({partition, message}) {
  const [header] = Object.entries(message.headers);
  console.log('record', partition, message.offset, message.timestamp, text(message.key), text(message.value), header ? `${header[0]}=${header[1]}` : '-');
}

// The library can consume only in a group.
async function consume() {
  let left = Number(set.count);
  const consumer = kafka.consumer({groupId: `group of ${topic}`, readUncommitted: set.isolation !== 'committed'});
  await consumer.connect();
  await consumer.subscribe({topic, fromBeginning: true});
  await new Promise(done => {
    consumer.run({
      eachMessage: async m => {
        say(m);
        if (--left === 0) done();
      },
    });
  });
  await consumer.disconnect();
}

async function group() {
  if (set.protocol === 'consumer') process.exit(LACKS);
  const consumer = kafka.consumer({groupId: set.group});
  await consumer.connect();
  await consumer.subscribe({topic, fromBeginning: true});
  await consumer.run({
    autoCommit: !set.commit,
    eachMessage: async m => {
      say(m);
      if (set.commit) await consumer.commitOffsets([{topic, partition: m.partition, offset: String(BigInt(m.message.offset) + 1n)}]);
    },
  });
  for await (const _ of process.stdin);
  await consumer.disconnect();
}

async function lookup() {
  const admin = kafka.admin();
  await admin.connect();
  const [found] = await admin.fetchTopicOffsetsByTimestamp(topic, Number(set.time));
  console.log('offset', found.offset);
  await admin.disconnect();
}

async function administer() {
  const a = kafka.admin();
  await a.connect();
  const configEntries = value => [{name: 'retention.ms', value}];
  await a.createTopics({topics: [{topic, numPartitions: 2, replicationFactor: 1, configEntries: configEntries('3600000')}]});
  await a.createPartitions({topicPartitions: [{topic, count: 3}]});
  await eventually(a, 3);
  const resource = {type: ConfigResourceTypes.TOPIC, name: topic};
  await a.alterConfigs({validateOnly: false, resources: [{...resource, configEntries: configEntries('7200000')}]});
  const found = await a.describeConfigs({resources: [{...resource, configNames: ['retention.ms']}], includeSynonyms: false});
  const value = found.resources[0].configEntries[0].configValue;
  if (value !== '7200000') throw new Error(`retention.ms is ${value}`);
  await a.deleteTopics({topics: [topic]});
  await eventually(a, 0);
  await a.disconnect();
}

// Waits until the topic has the given number of partitions.
async function eventually(a, partitions) {
  let got;
  for (let i = 0; i < 100; i++) {
    got = 0;
    if ((await a.listTopics()).includes(topic)) {
      got = (await a.fetchTopicMetadata({topics: [topic]})).topics[0].partitions.length;
    }
    if (got === partitions) return;
    await new Promise(done => setTimeout(done, 100));
  }
  throw new Error(`the topic has ${got} partitions and not ${partitions}`);
}

async function transact() {
  const producer = kafka.producer({transactionalId: set.id, maxInFlightRequests: 1, idempotent: true});
  await producer.connect();
  for (const end of ['committed', 'aborted', 'committed']) {
    const transaction = await producer.transaction();
    await transaction.send({topic, messages: messages(end, 10)});
    await (end === 'committed' ? transaction.commit() : transaction.abort());
  }
  await producer.disconnect();
}

const tasks = {produce, consume, group, lookup, admin: administer, transact};
tasks[task]().catch(error => {
  console.error(error);
  process.exit(1);
});
