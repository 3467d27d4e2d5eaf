// Ends the process after an error. BullMQ catches the exceptions that a listener throws.
module.exports = (error) => {
  console.error(error);
  process.exit(1);
};
