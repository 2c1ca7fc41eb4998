/**
 * The times that concern silence and loss. A peer that stops answering is *away* after `STALL_MS` to
 * `SILENT_MS`, and *lost* after a further `GRACE_MS`.
 */

/** A link's `idlePingMs` and `pongTimeoutMs`. Services cannot import those, so a test compares them. */
export const PING_MS = 3_000
/** A link's `backOffMaxMs`. */
export const BACK_OFF_MS = 2_000
/** How often the mesh counts the silence of its peers, and proves that its own process runs. */
export const TICK_MS = 1_000

/** A peer counts this node as away once a PING has had no answer for this long. */
export const STALL_MS = PING_MS
/** How long a busy peer on a bus may be silent, and still be awaited: the longest block that is no stall. */
export const BUSY_MS = STALL_MS + TICK_MS
/** A healthy link would have sent two PINGs. */
export const SILENT_MS = 2 * PING_MS
/** How long a peer may be away, unless a stream sets its own time: a back-off, and an answer. */
export const GRACE_MS = BACK_OFF_MS + PING_MS
/** After a stall of this length, peers may have lost this node. */
export const LONG_STALL_MS = STALL_MS + GRACE_MS
/** A silent peer is lost after this time at the latest. */
export const LOSS_MS = SILENT_MS + GRACE_MS
/** A connection that has worked for this long has outlasted a PING, and a handshake that stalls. */
export const SETTLE_MS = SILENT_MS + BACK_OFF_MS
/** The links of one outage return within two back-offs of each other. */
export const STRAGGLER_MS = 2 * BACK_OFF_MS
/** A live message is rarely this late, because its link would have been given up. */
export const LATE_MS = LOSS_MS + STRAGGLER_MS
/** How long a lost peer is expected back: enough for a host to reboot. */
export const LOST_PROCESS_MS = 600_000

/** How long calls wait for a catch-up. A peer that has died meanwhile never answers. */
export const CATCH_UP_MS = GRACE_MS
/** How long a catch-up may hide a service that others provide too. At 10 Mbit/s, a full history fits. */
export const HIDE_MS = 6 * CATCH_UP_MS
/** How long a rejoin pauses other calls. With their round trip, that stays below half a second. */
export const PAUSE_MS = 400
/** A connection that was only reset is back within its first few back-offs. */
export const RESET_MS = 300

/** How long a node that has woken expects its peers: they notice it, and then connect again. */
export const RETURN_MS = 2 * GRACE_MS
/** How long a node that closes just after a stall waits for the peers of its last messages. */
export const LAST_RETURN_MS = BACK_OFF_MS
