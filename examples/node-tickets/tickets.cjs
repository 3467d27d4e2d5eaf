// Three box offices number their tickets with compare-and-set. No number may be sold twice.
//
//   npm install && capstan compare -- node tickets.cjs
//
// The answer is CP local: AP mode refuses the transaction, and a stale read only causes a retry.
const assert = require('node:assert/strict');
const { Etcd3 } = require('etcd3');

const KEY = 'tickets/last';

/**
 * @param {Etcd3} etcd
 * @returns {Promise<number>}
 */
async function sellTicket(etcd) {
  for (;;) {
    const [last] = (await etcd.get(KEY).exec()).kvs;
    const number = Number(last?.value ?? 0) + 1;
    const { succeeded } = await etcd
      .if(KEY, 'Mod', '==', last?.mod_revision ?? 0)
      .then(etcd.put(KEY).value(number))
      .commit();
    if (succeeded) return number;
  }
}

/** @returns {Promise<number[]>} */
async function runBoxOffice() {
  assert(process.env.ETCD_ENDPOINTS, 'ETCD_ENDPOINTS is not set');
  const etcd = new Etcd3({
    hosts: process.env.ETCD_ENDPOINTS.split(','),
    // By default, all gRPC clients of a process share one connection, and therefore one node.
    grpcOptions: { 'grpc.use_local_subchannel_pool': 1 },
  });
  try {
    return [await sellTicket(etcd), await sellTicket(etcd)];
  } finally {
    etcd.close();
  }
}

Promise.all([runBoxOffice(), runBoxOffice(), runBoxOffice()])
  .then((offices) => {
    console.log('sold', offices);
    assert.equal(new Set(offices.flat()).size, 6, 'a number was sold twice');
  })
  .catch((error) => {
    console.error(String(error));
    process.exit(1);
  });
