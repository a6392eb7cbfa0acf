/// Signals to the code that runs the simulation that a task has reached some point.
final class Flag: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    var isSet = false
}
