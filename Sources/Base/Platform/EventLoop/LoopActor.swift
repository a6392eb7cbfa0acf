/// An actor that is pinned to an event loop.
package protocol LoopActor: Actor {
    nonisolated var loop: EventLoop { get }
}

extension LoopActor {
    package nonisolated var unownedExecutor: UnownedSerialExecutor {
        loop.asUnownedSerialExecutor()
    }

    /// Runs `body` at once, isolated to this actor, for timers and callbacks on its loop.
    ///
    /// The caller must run on ``loop``. `assumeIsolated` makes the same check through the runtime,
    /// which costs a thousand more instructions, several times per produce.
    @inlinable @inline(__always)
    package nonisolated func onLoop(_ body: @escaping (isolated Self) -> Void) {
        precondition(loop.isCurrent, "isolation to another loop")
        unsafeBitCast(IsolatedCall(body), to: PlainCall<Self>.self).body(self)
    }
}

/// Wraps a function in a struct, in which a cast keeps its representation; a bare one is wrapped
/// twice.
@usableFromInline
struct IsolatedCall<Owner: Actor> {
    let body: (isolated Owner) -> Void

    @usableFromInline
    init(_ body: @escaping (isolated Owner) -> Void) { self.body = body }
}

/// An ``IsolatedCall`` without its isolation, which exists only at compile time.
@usableFromInline
struct PlainCall<Owner: Actor> {
    @usableFromInline let body: (Owner) -> Void
}
