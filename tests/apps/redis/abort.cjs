// Ends the process after an error. BullMQ catches the exceptions that a listener throws.
module.exports = (error) => {
  console.error(error.stack); // its other fields can hold a whole script
  process.exit(1);
};
