/// A value that any thread may carry, and only its event loop may use.
package struct LoopBound<Value>: @unchecked Sendable {
    // Unchecked: `value` checks the thread at run time.
    private let wrapped: Value
    private let loop: EventLoop

    package init(_ value: Value, to loop: EventLoop) {
        wrapped = value
        self.loop = loop
    }

    package var value: Value {
        loop.preconditionInEventLoop()
        return wrapped
    }
}
